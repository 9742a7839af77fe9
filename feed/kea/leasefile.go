package kea

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"os"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// CheckLeases checks that Kea is configured to write the given lease file. The arguments are the paths of the lease file and of Kea's
// configuration file. If Kea does not write that lease file, the error wraps ErrOrphan and names both files. Any other error means that the
// configuration cannot be read.
func CheckLeases(leases, keaConfig string) error {
	text, err := keaconfig.OpenConfig(keaConfig)
	if err != nil {
		return err
	}
	text.Want = leasefile.FamilyOf(leases)
	return keaconfig.ReadDatabase(text).Follows(leases)
}

// ErrNoUpdates means that the source expects lease updates from Kea's HA hook, but Kea's configuration has "send-lease-updates": false.
var ErrNoUpdates = control.ErrNoUpdates

// CheckPush returns ErrNoUpdates if Kea's HA hook is configured to send no lease updates. It asks Kea for the configuration, and reads the file
// keaConfig if Kea does not answer. The argument kea may be nil, and keaConfig may be empty. If the configuration cannot be read, CheckPush
// returns nil.
func CheckPush(ctx context.Context, kea *Control, keaConfig string) error {
	for _, from := range []control.LinkReader{{Control: kea}, {File: keaConfig}} {
		from.Logger = slog.New(slog.DiscardHandler)
		if _, known, _ := from.Read(ctx); from.NoUpdates {
			return ErrNoUpdates
		} else if known {
			break
		}
	}
	return nil
}

// pushedPause is the time between two reads of all leases from a Kea that also pushes each lease. They are needed because pushes may be lost.
const pushedPause = 5 * time.Minute

// orphan returns an error if Kea's status or configuration shows that Kea does not write the lease file. If the command API is configured, orphan
// then requests all leases from it, at each attempt to follow the file. So the cluster has the leases while the operator looks for the right
// file. A Kea that pushes is asked less often.
func (w *fileReader) orphan(ctx context.Context, out func(context.Context, record.Chunk) error) error {
	d, told := w.links.Database, ""
	if w.vigil != nil {
		w.asking.Lock()
		told = w.vigil.Last.Leases
		w.asking.Unlock()
		if told != "" {
			d.Known, d.Name = true, told
		}
	}
	err := d.Follows(w.links.Leases)
	w.found.Put(fileLeft.With(""))
	if err == nil || w.evidence != nil && d.MayWrite(w.links.Leases) { // then Kea's list decides
		w.followed, w.orphaned = true, ""
		return nil
	}
	if told == "" && w.followed && !w.begun(d) {
		w.found.Put(fileLeft)
		return nil // the configuration file was changed, but Kea has not loaded it yet
	}
	if w.vigil == nil || w.pushed && !w.links.NoUpdates && err.Error() == w.orphaned && time.Since(w.asked) < pushedPause {
		return err
	}
	w.asked = time.Now()
	ask := record.Chunk{End: true} // Kea is asked after each resync of the file, also without a log line
	if err.Error() != w.orphaned {
		w.orphaned = err.Error()
		ask = record.Chunk{Doubt: w.orphaned}
	}
	if oerr := out(ctx, ask); oerr != nil {
		return oerr
	}
	return err
}

// reconfigured reports whether Kea's configuration file has changed since the last call, or shows that Kea has begun to write another lease file.
// It is for a Kea that does not report when it reloads its configuration.
func (w *fileReader) reconfigured() bool {
	text, err := keaconfig.OpenConfig(w.links.File)
	before := w.configured
	if err != nil {
		w.configured = sha256.Sum256([]byte(err.Error()))
		return w.configured != before
	}
	if w.configured = sha256.Sum256(text.Text); w.configured != before {
		return true
	}
	if w.links.Family != nil {
		text.Want = w.links.Family.Get()
	}
	if d := keaconfig.ReadDatabase(text); d.Follows(w.links.Leases) == nil || !w.begun(d) {
		w.left = time.Time{}
		return false
	}
	if time.Since(w.left) < unwritten { // Kea's status may contradict the file, so do not repeat this at each call
		return false
	}
	w.left = time.Now()
	return true
}

// unwritten is the time without a write after which the lease file counts as abandoned by Kea. It is longer than the pause between two attempts
// to follow the file, so that one attempt sees each write.
const unwritten = 5 * time.Minute

// begun reports whether Kea has begun to use the database d instead of the followed lease file. If d is another file, that file then exists. If d
// is no file, only the age of the old file shows it: Kea writes that file until it is restarted. With the command API the file is not needed, so
// the result is then true.
func (w *fileReader) begun(d keaconfig.Database) bool {
	if other := d.Other(w.links.Leases); other != "" {
		return !keaconfig.Absent(other)
	}
	info, err := os.Stat(w.links.Leases)
	return w.vigil != nil || err != nil || time.Since(info.ModTime()) > unwritten
}
