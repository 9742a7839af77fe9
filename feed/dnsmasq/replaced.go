package dnsmasq

import (
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
)

// maxFormer bounds the former files that are watched beside the first. Each takes an inotify instance, of which a user has 128.
const maxFormer = 3

// formerFiles finds out whether dnsmasq writes to a file that has lost the name of the lease file: sed -i, an editor or mv has put another one
// in its place. dnsmasq opens the file only when it starts. Until it writes to the former file, the new one lacks nothing.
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

// checkFormer returns an error if dnsmasq does not write the file that has the name of the lease file.
func (f *follower) checkFormer() error {
	o, path := f.source.former, f.source.config.Leases
	for _, w := range o.watches {
		w.Tell(func() { o.written, o.lost = w, true }, func() {
			if o.written == w {
				o.written, f.due = nil, true
			}
		})
	}
	if o.abandoned = o.abandoned && f.source.config.IPv4 && f.source.abandoned(path); o.abandoned || o.written != nil {
		return fmt.Errorf("dnsmasq runs, but does not have %s open: if the file was replaced, restart dnsmasq", path)
	}
	return nil
}
