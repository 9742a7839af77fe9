package kea

import (
	"context"
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// fileReader is the way by the lease file of a Kea that can be asked how it is: what the file has is not stated while Kea's HA partner
// has newer leases, and links come from Kea itself.
type fileReader struct {
	follower record.LeaseReader
	links    control.LinkReader
	glances  <-chan struct{} // a receive tells that Kea may have ended or begun
	pushed   bool            // whether Kea also pushes each lease
	evidence *fileEvidence   // nil: Kea cannot be asked for its leases
	compare  func()          // asks Kea for its leases
	note     func(error)     // is told when Kea does not answer, and when it answers again; nil: nobody is

	asking     sync.Mutex         // held while Kea is asked, which may take long
	vigil      *control.HAMonitor // nil: Kea cannot be asked
	orphaned   string             // why Kea does not write the file, as it was told last
	asked      time.Time          // when Kea was asked for everything because of that
	followed   bool               // whether it has ever been the file that Kea writes
	left       time.Time          // when reconfigured last said that Kea writes another one
	configured [sha256.Size]byte  // hash of Kea's configuration file, with what it includes, or of why it cannot be read

	found   problem.Set // the problems of the command API and of Kea's configuration
	guessed atomic.Bool // Kea does not say in which folder its lease file is
}

var _ record.LeaseReader = (*fileReader)(nil)

func newFileReader(f record.LeaseReader, kea *control.Control, links control.LinkReader, glances <-chan struct{}) *fileReader {
	w := &fileReader{follower: f, links: links, glances: glances}
	w.found.Declare(noAnswer, control.NoLinks, pushesOffNotice, control.NoRelayData)
	if kea != nil {
		w.vigil = control.NewHAMonitor(kea)
	}
	return w
}

// Problems returns the current problems of the lease file, of Kea's command API and of Kea's configuration. It is safe for concurrent use.
func (w *fileReader) Problems() problem.List {
	l := w.follower.Problems()
	if w.evidence != nil {
		l = l.Add(deadFile.With(w.evidence.trouble()))
	}
	return l.Add(w.found.List()...)
}

// notices returns only the notices about Kea's configuration.
func (w *fileReader) notices() problem.List {
	return slices.DeleteFunc(w.found.List(), func(p problem.Problem) bool { return p.Code == problem.Fault })
}

// Read follows the lease file, and watches Kea.
func (w *fileReader) Read(ctx context.Context, ring <-chan struct{}, out func(context.Context, record.Chunk) error) error {
	inner := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(ctx)
	w.reconfigured() // what changes from now on may be missing in the first statement
	var group sync.WaitGroup
	group.Go(func() { w.watch(ctx, ring, inner) })
	defer group.Wait()
	defer cancel()
	behind := false
	if keaconfig.Absent(w.links.Leases) { // the follower would wait for a file that Kea perhaps never writes
		w.introduce(ctx, &record.ResyncStart{})
		if err := w.orphan(ctx, out); err != nil {
			return err
		}
	}
	return w.follower.Read(ctx, inner, func(ctx context.Context, c record.Chunk) error {
		if w.evidence != nil {
			defer w.evidence.reading(c)()
		}
		switch {
		case c.Begin != nil:
			w.introduce(ctx, c.Begin)
			if err := w.orphan(ctx, out); err != nil {
				return err
			}
			behind = c.Begin.Behind
		case behind && len(c.Rows) > 0 && !c.Events:
			return nil
		}
		return out(ctx, c)
	})
}

// introduce adds to the begin of a statement what Kea says of itself.
func (w *fileReader) introduce(ctx context.Context, b *record.ResyncStart) {
	if w.vigil != nil {
		w.look(ctx)
		w.asking.Lock()
		b.Behind = !w.vigil.Away && w.vigil.Behind
		w.asking.Unlock()
	}
	links, known, err := w.links.Read(ctx)
	w.links.Report(&w.found)
	w.guessed.Store(!w.links.Database.NamesFolder())
	var off error
	if w.pushed && w.links.NoUpdates {
		off = ErrNoUpdates
	}
	w.found.Put(pushesOffNotice.WithError(off))
	if err == nil {
		b.Links, b.Linked, b.Reserved = links, known, w.links.Reserved
		return
	}
	if w.vigil != nil {
		w.asking.Lock()
		defer w.asking.Unlock()
		w.vigil.Away = true // asked for again as soon as it answers
	}
}

// look asks Kea how it is; again tells that a full statement is due, soon that Kea is to be asked again soon: it does not answer, or is
// behind.
func (w *fileReader) look(ctx context.Context) (again, soon bool) {
	if w.vigil == nil {
		return w.reconfigured(), false
	}
	w.asking.Lock()
	defer w.asking.Unlock()
	was := w.vigil.Away
	news, err := w.vigil.Check(ctx)
	if ctx.Err() != nil {
		return false, true
	}
	if before := w.found.Put(noAnswer.WithError(err)); w.note != nil && (err != nil || before != "") {
		w.note(err)
	}
	if err != nil {
		return false, true
	}
	w.vigil.Away = false
	if news != "" && w.evidence != nil {
		w.evidence.loaded()
	}
	silent := !w.vigil.Last.Process // it may not be asked when it read its configuration
	return news != "" || was || silent && w.reconfigured(), w.vigil.Behind
}

// examine asks a Kea that answers for what its status does not show. again says that a full statement is due.
func (w *fileReader) examine(ctx context.Context) (again bool) {
	if w.evidence == nil {
		return false
	}
	if w.evidence.due(ctx, w.links.Control, w.guessed.Load()) {
		w.compare()
	}
	return w.links.Control.ConfigChanged(ctx)
}

// watch passes on the rings for the reader of the lease file, and rings when Kea has something new.
func (w *fileReader) watch(ctx context.Context, ring <-chan struct{}, inner chan<- struct{}) {
	pace := control.NewPollTimer(control.IdlePoll)
	defer pace.Stop()
	if w.vigil == nil && w.links.File == "" {
		pace.Stop()
	}
	if w.evidence != nil {
		w.evidence.due(ctx, w.links.Control, false) // only counts Kea's leases, for the next look
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-ring:
		case <-w.glances:
			if w.vigil != nil {
				pace.Soon()
			}
			continue
		case <-pace.Timer.C:
			again, soon := w.look(ctx)
			pace.Looked(soon)
			if !again && (soon || !w.examine(ctx)) {
				continue
			}
		}
		select {
		case inner <- struct{}{}:
		default:
		}
	}
}
