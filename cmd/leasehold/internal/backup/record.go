package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/atomicfile"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const recordFile = "backup.json"

// record is the content of backup.json: the state of the backups on a node's machine.
type record struct {
	EverySeconds float64   `json:"every_seconds"`
	Newest       time.Time `json:"newest,omitzero"`
	Error        string    `json:"error,omitempty"` // why the last backup failed; empty if it succeeded
}

func readRecord(file string) (r record, err error) {
	b, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	return r, err
}

// Note records in a node's data directory that a backup was made, or why it failed, and the interval between backups. It does not change a
// directory without a node's data, because `leasehold snapshot restore` needs an empty one.
func Note(dataDir string, every time.Duration, now time.Time, failure error) error {
	if _, err := os.Stat(filepath.Join(dataDir, "identity.json")); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	file := filepath.Join(dataDir, recordFile)
	r := record{EverySeconds: every.Seconds(), Newest: now}
	if failure != nil {
		old, _ := readRecord(file)                      // if the old record is unreadable, no backup is known
		why, _, _ := strings.Cut(failure.Error(), "\n") // the other lines are advice
		r.Newest, r.Error = old.Newest, fmt.Sprintf("%.500s", why)
	}
	if err := writeRecord(file, r); err != nil {
		return fmt.Errorf("record the backup for the node: %w", err)
	}
	return nil
}

func writeRecord(file string, r record) error {
	f, err := os.CreateTemp(filepath.Dir(file), "."+recordFile+"-*")
	if err != nil {
		return err
	}
	return atomicfile.CommitSynced(f, file, errors.Join(json.NewEncoder(f).Encode(r), f.Chmod(0o644))) // the node must be able to read root's file
}

// Facts returns the backup record of a node's data directory, or nil if backups are not set up.
func Facts(dataDir string, now time.Time) *adminv1.BackupFacts {
	file := filepath.Join(dataDir, recordFile)
	r, err := readRecord(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		r = record{Error: "read " + recordFile + ": " + err.Error()}
	}
	f := &adminv1.BackupFacts{Record: strings.ToValidUTF8(file, "?"), EveryMs: uint64(r.EverySeconds * 1000), Error: strings.ToValidUTF8(r.Error, "?")}
	if !r.Newest.IsZero() {
		f.AgeMs = new(uint64(max(0, now.Sub(r.Newest).Milliseconds())))
	}
	return f
}
