package sender

import (
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// progress is what a run has sent so far. A look gets a copy after a flush.
type progress struct {
	setup        record.Setup
	journalBegan time.Time     // when the newest resync of the Journal began
	listBegan    time.Time     // when the newest list began, which may not have ended
	listBegin    *input.Begin  // of that list
	list         completeList  // the newest list of which all pages were sent
	listEnded    chan struct{} // closed when another list has ended
	pushedUntil  time.Time     // see input.Pusher.CompleteUntil
}

type completeList struct {
	began    time.Time // zero: there was none
	took     time.Duration
	loads    uint64 // see input.Begin
	informed bool   // see input.Begin
}

func (p *progress) noteBegin(from merge.Role, b *input.Begin) {
	if b.Setup.Known {
		p.setup = b.Setup
	}
	if from == merge.Journal {
		p.journalBegan = time.Now()
	} else {
		p.listBegan, p.listBegin = time.Now(), b
	}
}

func (p *progress) noteEnd(from merge.Role, end input.End) {
	if b := p.listBegin; from == merge.Lister && b != nil {
		p.list = completeList{began: end.CompleteUntil, took: time.Since(end.CompleteUntil), loads: b.Loads, informed: b.Informed}
		close(p.listEnded)
		p.listEnded = make(chan struct{})
	}
}

// dataAge keeps the oldest transaction of the Journal for feed.DataSince. With a Lister, most resyncs come without a new read of the Journal.
type dataAge struct {
	reading bool // between a Begin and its End. A file that Kea does not write sends only an End
	known   bool
	oldest  int64
}

// note takes a message of the Journal.
func (a *dataAge) note(m input.Message) {
	switch m := m.(type) {
	case *input.Begin:
		*a = dataAge{reading: true}
	case input.End:
		*a = dataAge{known: a.reading, oldest: m.Oldest}
	case input.Gap: // the data may be gone
		a.known = false
	case input.Changes:
		if a.oldest == 0 && len(m.Rows) > 0 {
			a.oldest = max(m.Rows[0].Transaction(), 0)
		}
	}
}
