package jsonlines

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// flushAfter is how long a line waits for others while earlier ones are on their way; while nothing is, it does not wait.
const flushAfter = 10 * time.Millisecond

// pump states lines in one run of the source. It owns the sink.
type pump struct {
	source   *Source
	sink     feed.Sink
	receipts []receipt // of what was flushed, oldest first
	stated   int       // how many of source.pending are stated
	flushed  int       // how many of them are flushed
	timer    *time.Timer
}

// receipt tells when the first items of source.pending, as many as items more than the receipt before, are acknowledged.
type receipt struct {
	acknowledged <-chan struct{}
	items        int
}

// resend states again the JSON lines whose changes were not acknowledged when the session was lost.
func (p *pump) resend(ctx context.Context) error {
	s := p.source
	if s.config.Resync && len(s.pending) == 0 && !s.begun && !s.ended {
		s.begun, s.statements = true, 1
		s.pending = append(s.pending, item{line: line{verb: begin, links: s.config.Links}, nth: 1})
	}
	for i := range s.pending {
		if err := p.send(ctx, &s.pending[i]); err != nil {
			return err
		}
	}
	return nil
}

// run takes lines of JSON until the input has ended and everything is acknowledged.
func (p *pump) run(ctx context.Context) error {
	p.timer = time.NewTimer(time.Hour)
	p.timer.Stop()
	defer p.timer.Stop()
	for !p.source.ended || len(p.source.pending) > 0 {
		if err := p.step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// step does what can be done, or waits until something can. Acknowledgements and the timer have their turn however fast
// lines come. A script may write more JSON lines at any time.
func (p *pump) step(ctx context.Context) error {
	select {
	case <-p.next():
		p.acknowledge()
	case <-p.timer.C:
		return p.flush(ctx)
	default:
	}
	select {
	case in := <-p.source.read:
		return p.take(ctx, in)
	default:
	}
	if p.stated > p.flushed && len(p.receipts) == 0 {
		return p.flush(ctx)
	}
	if p.source.ended && len(p.source.pending) == 0 {
		return nil
	}
	return p.wait(ctx)
}

// next is the oldest receipt for JSON lines that were stated; nil when there is none.
func (p *pump) next() <-chan struct{} {
	if len(p.receipts) == 0 {
		return nil
	}
	return p.receipts[0].acknowledged
}

// wait waits for a line of JSON, an acknowledgement or the timer, whichever comes first.
func (p *pump) wait(ctx context.Context) error {
	var lapsed <-chan time.Time // a lease has run out that has another one of its network behind it
	if due := p.source.shared.Due(); due > 0 {
		lapsed = time.After(time.Unix(due+1, 0).Sub(p.source.now()))
	}
	select {
	case in := <-p.source.read:
		return p.take(ctx, in)
	case <-p.timer.C:
		return p.flush(ctx)
	case <-lapsed:
		return p.push(ctx, p.source.overdue(p.source.now().Unix())...)
	case <-p.next():
		p.acknowledge()
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// take takes the change that was read from a line of JSON.
func (p *pump) take(ctx context.Context, in input) error {
	s := p.source
	if in.err != nil {
		return p.end(ctx, in.err)
	}
	s.lines.Add(1)
	if in.refused == nil && in.verb == complete && !s.begun {
		in.refused = &LineError{Line: in.number, Field: "change", Err: fmt.Errorf("%w: complete without begin", ErrLine)}
	}
	if in.refused != nil {
		s.hasRefused = s.begun
		s.refuse(in.refused)
		return nil
	}
	switch {
	case in.verb == begin:
		s.begun, s.hasRefused = true, false
		s.statements++
		in.nth = s.statements
	case in.verb == complete && s.hasRefused:
		p.giveUp(refusedLine)
		return nil
	case in.verb == complete:
		s.begun = false
	}
	return p.change(ctx, in.item)
}

// change states the change of a new line of JSON, unless the cluster has another lease of the same network, and what follows from it for that.
func (p *pump) change(ctx context.Context, it item) error {
	s, now := p.source, p.source.now().Unix()
	next := s.overdue(now)
	stated, left := true, (*item)(nil)
	switch c := it.change.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		stated = s.meet(&it, c.Upsert, now)
	case *ingestv1.Change_End:
		known := s.shared.Has(it.prefix) // else it may be the network of one that is: the cluster looks whose it is
		stated, left = s.shared.Leave(it.prefix, s.statements, now)
		stated = stated || !known
	}
	if !stated {
		it.change = nil
	}
	if next = append(next, it); left != nil {
		next = append(next, *left)
	}
	return p.push(ctx, next...)
}

// push states the changes of a new line of JSON, and of leases that take another's place. If the session is lost meanwhile, the next one has them all.
func (p *pump) push(ctx context.Context, items ...item) error {
	p.source.pending = append(p.source.pending, items...)
	for i := range items {
		if err := p.send(ctx, &items[i]); err != nil {
			return err
		}
	}
	return nil
}

// refusedLine is a reason for giveUp.
const refusedLine = "a line of it was refused"

// giveUp leaves a full statement without its end, and logs why.
func (p *pump) giveUp(why string) {
	s := p.source
	s.begun, s.hasRefused, s.open, s.abandoned = false, false, false, s.statements
	s.incomplete.Add(1)
	s.config.Logger.Error("a resync is incomplete; keeping the leases that it has, and removing none", "reason", why)
}

// end deals with the end of the input, after which there are no more JSON lines.
func (p *pump) end(ctx context.Context, err error) error {
	s := p.source
	s.ended = true
	if !errors.Is(err, io.EOF) {
		s.err = fmt.Errorf("%w: %w", ErrInput, err)
	}
	switch {
	case !s.begun:
	case !s.config.Resync || s.err != nil:
		s.cut.Store(true)
		p.giveUp("the input ended before it was complete")
	case s.hasRefused:
		p.giveUp(refusedLine)
	case s.lines.Load() == 0: // perhaps what was to write them has failed
		p.giveUp("the input has no lines")
	default:
		s.begun = false
		return p.push(ctx, item{line: line{verb: complete}})
	}
	return nil
}

// send states the change of a JSON line, an item of source.pending, the first that is not stated.
func (p *pump) send(ctx context.Context, it *item) error {
	if p.stated == p.flushed && p.timer != nil {
		p.timer.Reset(flushAfter)
	}
	p.stated++
	switch it.verb {
	case begin:
		return feed.BeginStatement(ctx, p.sink, feed.Statement{Links: it.links, All: true}) // whoever writes it says so
	case complete:
		return p.sink.EndResync(ctx)
	}
	if it.change == nil {
		return nil // only the line is to be acknowledged
	}
	age := p.sink.Now().UnixMilli() - it.unix
	switch c := it.change.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		c.Upsert.AgeMs, c.Upsert.Stamp = age, uint32(it.unix/1000)
	case *ingestv1.Change_End:
		c.End.AgeMs = age
	case *ingestv1.Change_Upsert4:
		c.Upsert4.AgeMs, c.Upsert4.Stamp = age, uint32(it.unix/1000)
	case *ingestv1.Change_End4:
		c.End4.AgeMs = age
	}
	return p.sink.Change(ctx, it.change)
}

// flush sends what the JSON lines stated, and keeps the receipt.
func (p *pump) flush(ctx context.Context) error {
	p.timer.Stop()
	acknowledged, err := p.sink.Receipt(ctx)
	if err != nil {
		return err
	}
	p.receipts = append(p.receipts, receipt{acknowledged, p.stated - p.flushed})
	p.flushed = p.stated
	return nil
}

// acknowledge forgets the JSON lines that the oldest receipt is for.
func (p *pump) acknowledge() {
	s, n := p.source, p.receipts[0].items
	p.receipts = p.receipts[1:]
	last := 0
	for _, it := range s.pending[:n] {
		last = max(last, it.number)
		switch it.verb {
		case begin:
			s.open = it.nth > s.abandoned
		case complete:
			s.open = false
		}
	}
	clear(s.pending[:n])
	s.pending = s.pending[n:]
	p.stated -= n
	p.flushed -= n
	if last > 0 && s.config.Acknowledged != nil {
		s.config.Acknowledged(last)
	}
}
