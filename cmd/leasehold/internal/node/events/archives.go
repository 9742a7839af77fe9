package events

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/chore"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	archivesFile  = "archives.json" // in the data directory
	maxArchives   = 16
	maxReportSize = 2 << 10 // octets
)

// Archives has the newest report of each archive. Nodes exchange these reports and save them to disk, so that an archive that is down is not
// forgotten. Make one with OpenArchives.
type Archives struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex
	all    []*adminv1.Archive // the newest first. The slice is replaced, never modified
	saved  time.Time          // of the last attempt
	failed bool
}

// OpenArchives reads the reports that a node has saved in its data directory.
func OpenArchives(dataDir string, log *slog.Logger) *Archives {
	a, saved := &Archives{path: filepath.Join(dataDir, archivesFile), log: log}, &adminv1.NodeFacts{}
	raw, err := os.ReadFile(a.path)
	if err == nil {
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read which archives have run", "file", a.path, "error", err)
	}
	a.all = saved.GetArchives()
	return a
}

// Merge stores the reports that are newer than the known ones, and returns the newest report of each archive.
func (a *Archives) Merge(reports ...*adminv1.Archive) []*adminv1.Archive {
	a.mu.Lock()
	defer a.mu.Unlock()
	all, seen := slices.Concat(a.all, reports), map[string]bool{}
	slices.SortStableFunc(all, func(x, y *adminv1.Archive) int { return cmp.Compare(y.GetReportedMs(), x.GetReportedMs()) })
	all = slices.DeleteFunc(all, func(x *adminv1.Archive) bool {
		older := seen[x.GetName()]
		seen[x.GetName()] = true
		return older || len(seen) > maxArchives
	})
	if a.failed && time.Since(a.saved) > time.Minute || !slices.Equal(all, a.all) && (len(all) != len(a.all) || time.Since(a.saved) > time.Minute || slices.ContainsFunc(all, func(x *adminv1.Archive) bool {
		return x.GetForgotten() && !slices.Contains(a.all, x)
	})) {
		raw, err := protojson.Marshal(&adminv1.NodeFacts{Archives: all})
		if a.saved = time.Now(); err == nil {
			err = atomicfile.Write(a.path, raw, 0o640)
		}
		if a.failed = err != nil; chore.Note(a.log, "save which archives have run", err) {
			a.log.Warn("cannot save which archives have run", "error", err)
		}
	}
	a.all = all
	return all
}

// ReportArchive keeps the report of an archive.
func (s *Service) ReportArchive(_ context.Context, r *adminv1.Archive) (*adminv1.ReportArchiveResponse, error) {
	switch {
	case r.GetName() == "" || proto.Size(r) > maxReportSize:
		return nil, status.Errorf(codes.InvalidArgument, "the report of an archive needs a name, and may have %d octets", maxReportSize)
	case len(s.Node.Reasons()) > 0: // the others may not hear this node
		return nil, status.Error(codes.Unavailable, "the node is not ready")
	case r.GetForgotten() && !slices.ContainsFunc(s.Archives.Merge(), func(x *adminv1.Archive) bool { return x.GetName() == r.GetName() }):
		return nil, status.Errorf(codes.NotFound, "no archive is called %q", r.GetName())
	}
	r.ReportedMs = int64(s.Node.Now())
	s.Archives.Merge(r)
	return &adminv1.ReportArchiveResponse{}, nil
}
