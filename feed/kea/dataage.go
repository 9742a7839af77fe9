package kea

import "github.com/leasehold/leasehold/feed/kea/internal/record"

// dataAge keeps the oldest transaction of the lease file for feed.DataSince. Where Kea can be asked, its lists make the resyncs, and most of
// them come without a new read of the file.
type dataAge struct {
	reading bool // between the begin and the end of a read. A file that Kea does not write sends only an end
	known   bool
	oldest  int64
}

// note takes a chunk of the lease file.
func (a *dataAge) note(c *record.Chunk) {
	switch {
	case c.Begin != nil:
		*a = dataAge{reading: true}
	case c.End:
		*a = dataAge{known: a.reading, oldest: c.Oldest}
	case c.Doubt != "": // the data may be gone
		a.known = false
	case c.Events && a.oldest == 0 && len(c.Rows) > 0:
		a.oldest = max(c.Rows[0].Transaction(), 0)
	}
}
