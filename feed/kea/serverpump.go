package kea

import (
	"context"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

const (
	receiptRows = 512                   // of pushes that share a receipt, about
	flushAfter  = 10 * time.Millisecond // that what nobody waits for may wait for a batch to fill
)

// pump is the one goroutine that states, in one run. Pushes go first.
type pump struct {
	*Server
	sink        feed.Sink
	writer      *writer
	answers     chan lookupResult
	open        *readerRun // whose full statement is under way
	looked      time.Time  // when Kea was first looked at for it; zero: not yet
	overwritten bool       // see record.ResyncStart; no statement has reported it yet
	reportsLoss bool       // the statement that is under way does
	vague       bool       // a row in it may be older than reports that the arbiter has forgotten
	flush       *time.Timer
	armed       bool      // whether flush runs
	sent        time.Time // when the newest batch went
	mended      time.Time
	lost        uint64             // lostPushes when the statement under way began
	configured  control.LinkReader // with pushes alone
	again       *time.Timer        // until the next full statement may be asked for because of missed pushes

	ways      []*readerRun    // the readers of this run, for Look
	ended     <-chan struct{} // closed when this run ends
	flushes   chan flushRequest
	progress  progress
	age       dataAge
	beginning *record.ResyncStart // of the newest list
	announce  *time.Timer         // until the subnets are sent without leases; see announceSubnets
	stated    bool                // whether this run has sent links
	grown     bool                // whether the lease file has grown since the last scheduled resync
	announced bool                // whether announceSubnets has sent the family
}

func newPump(s *Server, sink feed.Sink) *pump {
	p := &pump{Server: s, sink: sink, answers: make(chan lookupResult), flush: time.NewTimer(flushAfter), again: time.NewTimer(mendPause)}
	p.writer = &writer{server: s, sink: sink, change: record.NewChange()}
	p.configured = control.LinkReader{File: s.config.KeaConfig, Family: s.family, Logger: s.log}
	p.flushes, p.progress.changed, p.announce = make(chan flushRequest), make(chan struct{}), time.NewTimer(announceAfter)
	p.flush.Stop()
	p.again.Stop()
	return p
}

// run states what Kea's pushes, lease file and pages tell, until ctx ends.
func (p *pump) run(ctx context.Context) error {
	defer p.flush.Stop()
	defer p.again.Stop()
	defer p.announce.Stop()
	if err := p.resume(ctx); err != nil {
		return err
	}
	resync := time.NewTicker(retry.Jittered(p.config.Resync))
	defer resync.Stop()
	for {
		if err := p.pushes(ctx); err != nil {
			return err
		}
		if p.subnetAdded && len(p.readers) == 0 {
			if err := p.readLinks(ctx); err != nil {
				return err
			}
		}
		p.resyncAfterMisses()
		if err := p.step(ctx, resync.C); err != nil {
			return err
		}
	}
}

// step waits for what Kea tells next, and takes it.
func (p *pump) step(ctx context.Context, resync <-chan time.Time) error {
	var acknowledged <-chan struct{}
	if len(p.pending) > 0 {
		acknowledged = p.pending[0].receipt
	}
	var lapsed <-chan time.Time // a lease has run out that has another one of its network behind it: a quiet Kea tells nothing of that
	if due := p.writer.shared.Due(); due > 0 {
		lapsed = time.After(time.Unix(due+1, 0).Sub(p.config.now().Add(p.significantSkew()))) // not keaTime, which begins a batch
	}
	file, pages := p.channels()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-p.queue.ready:
	case <-p.again.C: // and mend follows
	case <-acknowledged:
		p.acknowledged()
	case c := <-file:
		return p.chunk(ctx, p.readers[0], c)
	case c := <-pages:
		return p.chunk(ctx, p.readers[len(p.readers)-1], c)
	case a := <-p.answers:
		return p.answered(ctx, a)
	case q := <-p.flushes:
		return p.flushForLook(ctx, q)
	case <-p.announce.C:
		return p.announceSubnets(ctx)
	case <-p.flush.C:
		return p.send(ctx)
	case <-lapsed:
		if err := p.writer.lapsed(ctx, p.writer.keaTime()); err != nil {
			return err
		}
		return p.soon(ctx)
	case <-resync:
		if len(p.readers) > 0 && p.readers[0].file { // pages alone have their own schedule
			// An idle file may be that of a stopped server, whose maintenance a resync would end.
			if p.grown || p.pages() != nil || !p.progress.setup.Partner {
				p.readers[len(p.readers)-1].want()
			}
			p.grown = false
		} else if len(p.readers) == 0 { // the configuration file may have changed
			return p.readLinks(ctx)
		}
	}
	return nil
}

// channels are where the chunks of Kea's lease file and of its pages come from.
func (p *pump) channels() (file, pages <-chan record.Chunk) {
	for _, w := range p.readers {
		if w.file {
			file = w.chunks
		} else {
			pages = w.chunks
		}
	}
	return file, pages
}

// resume states what an earlier run had stated of Kea's leases and nobody has acknowledged.
func (p *pump) resume(ctx context.Context) error {
	p.arbiter.endResync() // a statement of the earlier run came to no end
	p.arbiter.advance(p.config.now())
	for _, h := range p.pending {
		h.receipt = nil
		for i := range h.rows {
			if r := &h.rows[i]; p.arbiter.current(r) {
				if err := p.writer.write(ctx, r, h.arrived); err != nil {
					return err
				}
			}
		}
	}
	if err := p.deliver(ctx, p.pending); err != nil {
		return err
	}
	if len(p.readers) > 0 {
		return nil
	}
	return p.readLinks(ctx)
}

// readLinks sends the links of Kea's configuration file, where pushes are the only way: no full statement brings them.
func (p *pump) readLinks(ctx context.Context) error {
	links, _, err := p.configured.Read(ctx)
	if err != nil {
		return fmt.Errorf("read links: %w", err)
	}
	p.subnetAdded, p.stated, p.progress.setup = false, true, p.configured.Setup()
	p.noteSetup(p.progress.setup)
	p.unpushed.Store(p.configured.NoUpdates)
	if err := p.writer.links(ctx, links); err != nil {
		return err
	}
	return p.sink.Flush(ctx)
}

// deliver makes a receipt for Kea's pushes that were stated.
func (p *pump) deliver(ctx context.Context, pushes []*pendingPush) error {
	if len(pushes) == 0 {
		return nil
	}
	receipt, err := p.sink.Receipt(ctx)
	if err != nil {
		return err
	}
	for _, h := range pushes {
		h.setReceipt(receipt)
	}
	return nil
}

// pushes states all pushes of Kea that wait.
func (p *pump) pushes(ctx context.Context) error {
	waiting := p.queue.take()
	if len(waiting) == 0 {
		return nil
	}
	p.unpushed.Store(false) // whatever its configuration said, Kea pushes now
	p.arbiter.advance(p.config.now())
	first := len(p.pending)
	p.pending = append(p.pending, waiting...) // if ctx ends, the next run states them
	for _, h := range waiting {
		p.decidePushes(h)
	}
	rows := 0
	for i := first; i < len(p.pending); i++ {
		h := p.pending[i]
		for j := range h.rows {
			if err := p.writer.write(ctx, &h.rows[j], h.arrived); err != nil {
				return err
			}
		}
		if rows += len(h.rows); rows >= receiptRows {
			if err := p.deliver(ctx, p.undelivered(i+1)); err != nil {
				return err
			}
			rows = 0
		}
	}
	if p.config.PushEarly && first > 0 {
		return p.soon(ctx)
	}
	return p.send(ctx) // Kea waits for it, or nothing else is on its way
}

// undelivered are the last of the first n pushes of Kea, as far as they have no receipt.
func (p *pump) undelivered(n int) []*pendingPush {
	from := n
	for from > 0 && p.pending[from-1].receipt == nil {
		from--
	}
	return p.pending[from:n]
}

// soon sends the cluster what was stated of Kea's leases and nobody waits for: at once, but no more often than every
// flushAfter. Each batch costs every node a write to its disk, and where many changes come one by one these are what the
// nodes are busy with.
func (p *pump) soon(ctx context.Context) error {
	if p.armed {
		return nil
	}
	if wait := flushAfter - time.Since(p.sent); wait > 0 {
		p.armed = true
		p.flush.Reset(wait)
		return nil
	}
	return p.send(ctx)
}

// send sends the cluster what was stated of Kea's leases.
func (p *pump) send(ctx context.Context) error {
	p.armed, p.sent = false, time.Now()
	if pushes := p.undelivered(len(p.pending)); len(pushes) > 0 {
		return p.deliver(ctx, pushes)
	}
	return p.sink.Flush(ctx)
}

// decidePushes leaves in a push of Kea what takes effect.
func (p *pump) decidePushes(h *pendingPush) {
	skew := p.significantSkew()
	taken := h.rows[:0:0]
	for i := range h.rows {
		r := &h.rows[i]
		late := r.Leased() && h.arrived.Add(skew).Sub(time.Unix(r.Transaction(), 0)) > lateAfter
		v := p.arbiter.push(r, h.arrived, h.conn, late)
		if v.ask {
			p.ask(r, 0, late)
		}
		if r.Leased() && !late {
			p.heard.note(h, r.Valid, p.lostPushes.Load())
		}
		if v.take {
			if !p.arbiter.followed { // else the line of the file decides, which may be newer
				p.unread.remove(r)
			}
			taken = append(taken, *r)
			p.inForce.Note(r)
		} else {
			p.counter.add(func(t *ServerTotals) { t.LeftOut++ })
		}
	}
	h.rows = taken
}

// ask lets leaseLookup ask Kea for a lease, after a pause. In a pair, Kea first needs time to get what its HA partner has just given.
func (p *pump) ask(r *record.Row, after time.Duration, late bool) {
	p.counter.add(func(t *ServerTotals) { t.Asked++ })
	q := lookupRequest{prefix: r.Prefix, kind: r.Kind, at: r.Transaction(), late: late}
	if p.config.Control != nil {
		if q.kea = p.config.Control.Last.Load(); q.kea != nil && q.kea.Paired() {
			after = pages.LagAsk
		}
	}
	q.due = p.config.now().Add(after)
	if !p.lookup.add(q) {
		p.pushMissed()
	}
}

// acknowledged lets go of Kea's pushes that the cluster has.
func (p *pump) acknowledged() {
	n := 0
	for _, h := range p.pending {
		select {
		case <-h.receipt: // never ready without a receipt
		default:
			p.release(n)
			return
		}
		p.queue.done(h)
		n++
	}
	p.release(n)
}

func (p *pump) release(n int) {
	clear(p.pending[:n])
	p.pending = p.pending[n:]
	if n > 0 && p.breaker.close() {
		p.log.Info("the cluster acknowledges again; pushes from Kea are again answered when it has their leases")
	}
}
