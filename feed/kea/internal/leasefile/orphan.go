package leasefile

import (
	"cmp"
	"context"
	"os"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
)

const (
	// pushedPause is the time between two lists if Kea does not write the followed file but sends pushes. Lists are still needed, because pushes may be lost.
	pushedPause = 5 * time.Minute
	// AbandonedAfter is the time without a write after which the lease file counts as abandoned by Kea. It is longer than the pause between two
	// attempts to follow the file, so that one attempt sees each write.
	AbandonedAfter = 5 * time.Minute
)

// orphanState is what checkOrphan remembers.
type orphanState struct {
	reason   string    // the last reported reason why Kea does not write the file
	listed   time.Time // when a list was last requested for that reason
	followed bool      // whether Kea has ever been found to write the followed file
}

// checkOrphan returns an error if Kea's status or configuration shows that Kea does not write the lease file. It then also requests a list of Kea's leases,
// so that the cluster has them while the operator looks for the right file. It requests a list at each call, or once in pushedPause if Kea sends pushes.
func (in *Input) checkOrphan(ctx context.Context, send input.Send) error {
	o, d, reported := &in.orphan, in.watcher.Links.Database, in.watcher.LastStatus().Leases
	if reported != "" {
		d.Known, d.Name = true, reported
	}
	err := d.CheckFile(in.kea.LeaseFile)
	in.watcher.Problems.Put(fileMoves.With(""))
	if err == nil || in.Evidence != nil && d.MayWrite(in.kea.LeaseFile) { // then Kea's list decides
		o.followed, o.reason = true, ""
		return nil
	}
	if reported == "" && o.followed && !in.hasMovedTo(d) {
		in.watcher.Problems.Put(fileMoves)
		return nil // the configuration file was changed, but Kea has not loaded it yet
	}
	pushes := in.roles.Pusher && !in.watcher.Links.NoUpdates
	if !in.roles.Lister || pushes && err.Error() == o.reason && time.Since(o.listed) < pushedPause {
		return err
	}
	var request input.Message = input.End{} // a list follows each End, without a log line
	if o.listed = time.Now(); err.Error() != o.reason {
		o.reason, request = err.Error(), input.Gap{Reason: err.Error()}
	}
	return cmp.Or(send(ctx, request), err)
}

// configChanged reports whether Kea's configuration file has changed since the last call, or shows that Kea has begun to write another lease file.
// It is for a Kea that does not report when it reloads its configuration.
func (in *Input) configChanged() bool {
	text, changed := in.watcher.ReadFile()
	if changed || text == nil {
		return changed
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	text.Want = in.kea.Family.Get()
	if d := keaconfig.ReadDatabase(text); d.CheckFile(in.kea.LeaseFile) == nil || !in.hasMovedTo(d) {
		in.moved = time.Time{}
		return false
	}
	if time.Since(in.moved) < AbandonedAfter { // Kea's status may contradict the file, so do not repeat this at each call
		return false
	}
	in.moved = time.Now()
	return true
}

// hasMovedTo reports whether Kea has begun to use the database d instead of the followed lease file. If d is another file, Kea has moved when that file
// exists. If d is not a file, Kea has moved when the old file is no longer written; Kea writes it until a restart. With a Lister the old file is not
// needed, so its age is not checked and the result is true.
func (in *Input) hasMovedTo(d keaconfig.Database) bool {
	if other := d.OtherFile(in.kea.LeaseFile); other != "" {
		return !keaconfig.Absent(other)
	}
	info, err := os.Stat(in.kea.LeaseFile)
	return in.roles.Lister || err != nil || time.Since(info.ModTime()) > AbandonedAfter
}
