package router

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// stateFormat is the format version of the state file. The file has JSON lines: first a stateHeader, then one table.Lease per line. It stores
// leases and not routes, because the indexes of interfaces differ after a restart.

const stateFormat = 1

type stateHeader struct {
	Format int       `json:"format"`
	Saved  time.Time `json:"saved"`
	Leases int       `json:"leases"`
	Boot   string    `json:"boot,omitempty"` // the bootID when the file was written; saved interface indexes are valid only within that boot
}

// bootID returns the kernel's identifier for the current boot, or "" if the identifier cannot be read.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return string(bytes.TrimSpace(id))
}

// readState returns the leases in a state file, or no leases if the file does not exist. It converts their times to the monotonic clock, using
// the argument now.
func readState(file string, now time.Time) ([]*table.Lease, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	decoder := json.NewDecoder(bufio.NewReader(f))
	var h stateHeader
	if err := decoder.Decode(&h); err != nil {
		return nil, fmt.Errorf("%s: line 1: %w", file, err)
	}
	if h.Format != stateFormat {
		return nil, fmt.Errorf("%s has format %d, and this version reads %d", file, h.Format, stateFormat)
	}
	wall := now
	if wall.Before(h.Saved) { // a router without a clock battery boots with a time in the past
		wall = h.Saved
	}
	isSameBoot := h.Boot != "" && h.Boot == bootID()
	var leases []*table.Lease
	for range h.Leases {
		l := &table.Lease{}
		if err = decoder.Decode(l); err == nil && (!l.Prefix.IsValid() || !l.Link.IsValid()) {
			err = errors.New("a lease needs a prefix and a link")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", file, len(leases)+2, err)
		}
		if l.Until = now.Add(l.Until.Sub(wall)); l.Address.IsValid() {
			l.AddressUntil = now.Add(l.AddressUntil.Sub(wall))
		}
		if l.Reply != nil {
			l.Reply.At = now.Add(l.Reply.At.Sub(wall))
			if !isSameBoot {
				l.Reply.Session = 0
			}
		}
		leases = append(leases, l)
	}
	return leases, nil
}

// writeState replaces the state file atomically, so that a crash leaves either the old file or the new file.
func writeState(file string, leases []*table.Lease, now time.Time) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return atomicfile.StreamSynced(file, 0o600, func(w io.Writer) error { return encodeState(w, leases, now) })
}

func encodeState(to io.Writer, leases []*table.Lease, now time.Time) error {
	w := bufio.NewWriterSize(to, 64<<10)
	encoder := json.NewEncoder(w)
	if err := encoder.Encode(stateHeader{Format: stateFormat, Saved: now.UTC(), Leases: len(leases), Boot: bootID()}); err != nil {
		return err
	}
	wall := func(t time.Time) time.Time { return now.Add(t.Sub(now)).UTC().Round(time.Second) } // correct even if the clock was set meanwhile
	for _, l := range leases {
		saved := *l
		if saved.Until = wall(l.Until); l.Address.IsValid() {
			saved.AddressUntil = wall(l.AddressUntil)
		}
		if l.Reply != nil {
			saved.Reply = new(*l.Reply)
			saved.Reply.At = now.Add(l.Reply.At.Sub(now)).UTC() // not rounded, because this time is compared with the start of the client's session
		}
		if err := encoder.Encode(&saved); err != nil {
			return err
		}
	}
	return w.Flush()
}

// keepStateFile writes the state file when leases have changed, and when ctx ends. A large file is written less often. saved is the
// version of the table that the file already has.
func (s *service) keepStateFile(ctx context.Context, saved uint64) {
	if s.cfg.StateFile == "" {
		return
	}
	failing := false
	for rest, more := time.Second, true; more; {
		more, rest = pause(ctx, rest), time.Second
		var leases []*table.Lease
		var version uint64
		s.withTable(func(t *table.Table) {
			if version = t.Version(); version != saved {
				leases = t.State()
			}
		})
		if version == saved {
			continue
		}
		err := writeState(s.cfg.StateFile, leases, time.Now())
		if err == nil {
			saved = version
		} else if !failing {
			s.log.Error("cannot write the state file; after a restart of the router, routes come only when a server has answered", "error", err)
		}
		failing, rest = err != nil, stateInterval(len(leases))
	}
}

// stateInterval returns the shortest time between two writes of a state file that has the given number of leases.
func stateInterval(leases int) time.Duration {
	return min(max(time.Duration(leases)*time.Second/5000, time.Second), time.Minute)
}
