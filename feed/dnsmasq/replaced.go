package dnsmasq

import (
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loss"
)

// maxFormer limits the watches on replaced lease files: the oldest file is watched, and at most maxFormer others. Each watch needs one of the user's 128
// inotify instances.
const maxFormer = 3

// formerFiles detects that dnsmasq still writes to an old lease file after a program such as sed -i, an editor or mv has replaced that file. This happens
// because dnsmasq opens its file only when it starts. From dnsmasq's first write to the old file, the new file is out of date.
type formerFiles struct {
	watches   []*filewatch.Writes
	written   *filewatch.Writes // the watch of the old file that dnsmasq has written to and still has open; nil if there is no such file
	abandoned bool              // whether to check that dnsmasq has the current file open; no watch covers a file that was replaced before this Run
}

// add stores the watch w of a lease file that was replaced. It does nothing if w is nil.
func (o *formerFiles) add(w *filewatch.Writes) {
	if w == nil {
		return
	}
	if len(o.watches) > maxFormer { // after many edits dnsmasq has the first file, or one from before its last restart
		i := 1
		if o.watches[i] == o.written {
			i++
		}
		o.watches[i].Close()
		o.watches = slices.Delete(o.watches, i, i+1)
	}
	o.watches = append(o.watches, w)
}

func (o *formerFiles) close() {
	for _, w := range o.watches {
		w.Close()
	}
}

// checkFormer returns an error if dnsmasq does not write the file that is now at the path of the lease file.
func (f *follower) checkFormer() error {
	o, path := f.source.former, f.source.config.Leases
	const cause = "dnsmasq has written leases to a file that was replaced"
	for _, w := range o.watches {
		wrote := func() {
			f.resyncDue = f.resyncDue || o.written == nil // this agent may not see dnsmasq stop
			o.written = w
			f.source.known.loss.Note(loss.Lost, cause)
		}
		closed := func() {
			if o.written == w {
				o.written, f.resyncDue = nil, true
				f.source.known.loss.Note(loss.Lost, cause)
			}
		}
		w.Tell(wrote, closed)
	}
	if o.abandoned = o.abandoned && f.source.kernel.IsAbandoned("dnsmasq", f.source.config.IPv4, path); o.abandoned || o.written != nil {
		return fmt.Errorf("dnsmasq runs, but does not have %s open: if the file was replaced, restart dnsmasq", path)
	}
	return nil
}
