package relays

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// Power may fail twice in a night. So the relays that an outage has left without their answers are also in a file. It has no data of customers.
const (
	outstandingFile     = "outstanding.json"
	outstandingInterval = 2 * time.Second
)

// loadOutstanding adds the queries in the file to the log, and returns the content of the file.
func loadOutstanding(path string, log *querylog.Log) ([]byte, error) {
	saved, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return json.Marshal(nil)
	}
	var records []querylog.Record
	if err == nil {
		err = json.Unmarshal(saved, &records)
	}
	if err != nil {
		return nil, err
	}
	for _, r := range records {
		for _, o := range slices.Backward(r.Outcomes) {
			log.Add(r.From, &o)
		}
	}
	return saved, nil
}

// saveOutstanding writes the file, unless it would stay as it is, and returns its content.
func saveOutstanding(path string, log *querylog.Log, saved []byte) ([]byte, error) {
	var records []querylog.Record
	for _, r := range log.Records(false) {
		r.Outcomes = slices.DeleteFunc(r.Outcomes, func(o querylog.Outcome) bool { return !isOutstanding(&o) || !isOfOutage(queryOf(&o)) })
		if len(r.Outcomes) > 0 {
			records = append(records, r)
		}
	}
	slices.SortFunc(records, func(a, b querylog.Record) int { return a.Address.Compare(b.Address) })
	next, err := json.Marshal(records)
	if err == nil && !bytes.Equal(next, saved) {
		err = atomicfile.WriteSynced(path, next, 0o640)
	}
	if err != nil {
		return saved, err
	}
	return next, nil
}

// keepOutstanding loads the file, and keeps it up to date until ctx ends.
func (s *Service) keepOutstanding(ctx context.Context) {
	path, queries := filepath.Join(s.config.DataDir, outstandingFile), s.config.Queries
	saved, err := loadOutstanding(path, queries)
	if err != nil {
		s.config.Log.Warn("cannot read which relays must ask again; doctor does not list them", "file", path, "error", err)
	}
	tick := time.NewTicker(outstandingInterval)
	defer tick.Stop()
	for ready, failuresBefore, failed := s.config.Node.Ready(), uint64(0), false; ctx.Err() == nil; {
		select {
		case <-ready:
			ready = nil
			s.resolveAtOnce(ctx)
		case <-tick.C:
		case <-ctx.Done():
		}
		if _, failures := queries.Totals(); s.resolved.Swap(false) || failures != failuresBefore || failed {
			failuresBefore = failures
			saved, err = saveOutstanding(path, queries, saved)
			if failed = err != nil; chore.Note(s.config.Log, "save which relays must ask again", err) {
				s.config.Log.Warn("cannot save which relays must ask again; a restart forgets them", "file", path, "error", err)
			}
		}
	}
}
