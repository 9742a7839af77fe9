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

// fileReader follows Kea's lease file, and adds what the command API and the configuration show. It supplies the links.
type fileReader struct {
	follower record.LeaseReader
	links    control.LinkReader
	glances  <-chan struct{} // signals that Kea may have stopped or started
	pushed   bool            // whether Kea also pushes each lease
	evidence *fileEvidence   // nil: Kea cannot be asked for its leases
	compare  func()          // asks Kea for its leases
	note     func(error)     // called when Kea does not answer, and when it answers again; may be nil

	asking     sync.Mutex        // held while Kea is asked, which may take long
	vigil      *control.Monitor  // nil: Kea cannot be asked
	orphaned   string            // the last reported reason why Kea does not write the file
	asked      time.Time         // when all leases were last requested for that reason
	followed   bool              // whether it has ever been the file that Kea writes
	left       time.Time         // when reconfigured last reported that Kea writes another file
	configured [sha256.Size]byte // hash of Kea's configuration file, with what it includes, or of why it cannot be read

	found   problem.Set               // the problems of the command API and of Kea's configuration
	guessed atomic.Bool               // Kea does not say in which folder its lease file is
	stamp   atomic.Pointer[fileStamp] // of Kea's configuration file, from before the links were read
}

var _ record.LeaseReader = (*fileReader)(nil)

func newFileReader(f record.LeaseReader, kea *control.Control, links control.LinkReader, glances <-chan struct{}) *fileReader {
	w := &fileReader{follower: f, links: links, glances: glances}
	w.found.Declare(noAnswer, control.NoLinks, pushesOffNotice, control.NoRelayData)
	if kea != nil {
		w.vigil = control.NewMonitor(kea)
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
	w.reconfigured() // what changes from now on may be missing in the first resync
	var group sync.WaitGroup
	group.Go(func() { w.watch(ctx, ring, inner) })
	defer group.Wait()
	defer cancel()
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
		if c.Begin != nil {
			w.introduce(ctx, c.Begin)
			if err := w.orphan(ctx, out); err != nil {
				return err
			}
		}
		return out(ctx, c)
	})
}

// introduce adds Kea's links and its setup to the begin of a resync.
func (w *fileReader) introduce(ctx context.Context, b *record.ResyncStart) {
	if w.vigil != nil {
		w.look(ctx)
	}
	w.stamp.Store(new(stampOf(w.links.File)))
	links, known, err := w.links.Read(ctx)
	w.links.Report(&w.found)
	b.Setup = w.links.Setup()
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

// look checks Kea's status. again means that a resync is due. soon means that the next check is to come soon, because Kea does not answer or is
// behind its HA partner.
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
	if news == control.Synced && w.compare != nil { // the file has these leases as lines, and would prove nothing during a resync of its own
		w.compare()
		news = ""
	}
	if news != "" && w.evidence != nil {
		w.evidence.loaded()
	}
	silent := !w.vigil.Last.Process // it may not be asked when it read its configuration
	return news != "" || was || silent && w.reconfigured(), w.vigil.Last.Behind()
}

// examine checks for changes that Kea's status does not show: a dead lease file, and a new configuration. again means that a resync is due.
func (w *fileReader) examine(ctx context.Context) (again bool) {
	if w.evidence == nil {
		return false
	}
	if w.evidence.due(ctx, w.links.Control, w.guessed.Load()) {
		w.compare()
	}
	return w.links.Control.ConfigChanged(ctx)
}

// watch forwards resync requests from ring to inner. It also polls Kea, and requests a resync when Kea's state needs one.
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
