package dnsmasq

import (
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
)

// maxFormer is how many replaced files are watched in addition to the first. Each needs one of the user's 128 inotify instances.
const maxFormer = 3

// formerFiles detects that dnsmasq writes to a lease file that was replaced, for example by sed -i, an editor or mv. dnsmasq opens its file
// only when it starts. The new file is complete until dnsmasq writes to the former file.
type formerFiles struct {
	watches   []*filewatch.Writes
	written   *filewatch.Writes // the one that dnsmasq has written to, and has not closed; nil: none
	lost      bool              // whether dnsmasq has written leases to a former file, and no resync has reported that since it closed the file
	abandoned bool              // whether the file may have no writer; a file that was replaced before this run has no watch
}

// add takes over the watch of a file that was replaced; nil: there is none.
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
	for _, w := range o.watches {
		w.Tell(func() { o.written, o.lost = w, true }, func() {
			if o.written == w {
				o.written, f.resyncDue = nil, true
			}
		})
	}
	if o.abandoned = o.abandoned && f.source.config.IPv4 && f.source.abandoned(path); o.abandoned || o.written != nil {
		return fmt.Errorf("dnsmasq runs, but does not have %s open: if the file was replaced, restart dnsmasq", path)
	}
	return nil
}
