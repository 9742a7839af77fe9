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

// CheckLeases looks whether Kea writes the lease file that is to be followed, as its configuration file says. The error wraps ErrOrphan
// when it does not, and names both files; it is another one when the configuration cannot be read.
func CheckLeases(leases, keaConfig string) error {
	text, err := keaconfig.OpenConfig(keaConfig)
	if err != nil {
		return err
	}
	text.Want = leasefile.FamilyOf(leases)
	return keaconfig.ReadDatabase(text).Follows(leases)
}

// ErrNoUpdates says that Kea's configuration turns off the pushes that a source waits for.
var ErrNoUpdates = control.ErrNoUpdates

// CheckPush returns ErrNoUpdates if Kea's configuration turns off pushes. It asks Kea, and reads the configuration file if Kea does not
// answer; kea may be nil, and keaConfig empty. A configuration that cannot be read is no error here.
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

// pushedPause is between two questions for all leases where Kea also pushes each lease, and pushes may get lost.
const pushedPause = 5 * time.Minute

// orphan returns an error when Kea does not write the file, by its own word or by its configuration. If Kea can be asked, it is asked for
// everything then, at each attempt to follow the file: the cluster has its leases while people look for the right one. A Kea that pushes is
// asked less often.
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
	if err == nil || w.evidence != nil && d.MayWrite(w.links.Leases) { // then Kea's list decides
		w.followed, w.orphaned = true, ""
		return nil
	}
	if told == "" && w.followed && !w.begun(d) {
		return nil // people have changed the configuration, and Kea has not begun with it yet
	}
	if w.vigil == nil || w.pushed && !w.links.NoUpdates && err.Error() == w.orphaned && time.Since(w.asked) < pushedPause {
		return err
	}
	w.asked = time.Now()
	ask := record.Chunk{End: true} // Kea is asked after each statement of the file, also without a log line
	if err.Error() != w.orphaned {
		w.orphaned = err.Error()
		ask = record.Chunk{Doubt: w.orphaned}
	}
	if oerr := out(ctx, ask); oerr != nil {
		return oerr
	}
	return err
}

// reconfigured reports whether Kea's configuration file has changed since the last call, or says that Kea has begun to write another lease
// file: where Kea does not tell when it reads its configuration, nothing else does.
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
	if time.Since(w.left) < unwritten { // Kea itself may say otherwise: then this is said again only after a while
		return false
	}
	w.left = time.Now()
	return true
}

// unwritten is how long Kea does not write its lease file before it counts as left behind. It is longer than the pause between two attempts
// to follow the file, so that one of them sees each write.
const unwritten = 5 * time.Minute

// begun reports whether Kea uses a database that is not the lease file that is followed. If that is another file, it is there then. If it is
// none, only the old file can tell: a Kea that was not restarted yet goes on writing it. Where Kea can be asked, nobody needs the file.
func (w *fileReader) begun(d keaconfig.Database) bool {
	if other := d.Other(w.links.Leases); other != "" {
		return !keaconfig.Absent(other)
	}
	info, err := os.Stat(w.links.Leases)
	return w.vigil != nil || err != nil || time.Since(info.ModTime()) > unwritten
}
