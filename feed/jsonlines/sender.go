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

// flushAfter is how long the sender collects lines before it flushes them, while earlier lines are unacknowledged. If all earlier lines are acknowledged,
// the sender flushes at once.
const flushAfter = 10 * time.Millisecond

// sender sends the lines to the sink during one Run. Only the sender uses the sink.
type sender struct {
	source   *Source
	sink     feed.Sink
	receipts []receipt // one for each unacknowledged flush, oldest first
	sent     int       // number of items of source.pending that were passed to the sink
	flushed  int       // number of those items that were flushed
	timer    *time.Timer
}

// receipt belongs to one flush. Its channel is closed when the items of that flush are acknowledged.
type receipt struct {
	acknowledged <-chan struct{}
	items        int
}

// resend sends the lines again that were not acknowledged when the session was lost.
func (p *sender) resend(ctx context.Context) error {
	s := p.source
	if s.config.Resync && len(s.pending) == 0 && !s.begun && !s.ended {
		s.begun, s.resyncs = true, 1
		s.pending = append(s.pending, item{verb: begin, links: s.config.Links, nth: 1})
	}
	for i := range s.pending {
		if err := p.send(ctx, &s.pending[i]); err != nil {
			return err
		}
	}
	return nil
}

// run sends lines until the input has ended and everything is acknowledged.
func (p *sender) run(ctx context.Context) error {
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

// step handles one event, and waits if there is none. It checks acknowledgements and the timer first, so that a fast input cannot starve them.
func (p *sender) step(ctx context.Context) error {
	select {
	case <-p.oldestReceipt():
		p.acknowledge()
	case <-p.timer.C:
		return p.flush(ctx)
	default:
	}
	select {
	case in := <-p.source.read:
		return p.handleInput(ctx, in)
	default:
	}
	if holds := p.sink.HoldsRenewals(); p.sent > p.flushed && (len(p.receipts) == 0 || holds) || holds && p.source.ended {
		return p.flush(ctx)
	}
	if p.source.ended && len(p.source.pending) == 0 {
		return nil
	}
	return p.wait(ctx)
}

// oldestReceipt returns the channel of the oldest receipt, or nil if there is none.
func (p *sender) oldestReceipt() <-chan struct{} {
	if len(p.receipts) == 0 {
		return nil
	}
	return p.receipts[0].acknowledged
}

// wait waits for a line of JSON, an acknowledgement or the timer, whichever comes first.
func (p *sender) wait(ctx context.Context) error {
	var lapsed <-chan time.Time // fires when a lease expires that hides another lease of the same network
	if due := p.source.shared.Due(); due > 0 {
		lapsed = time.After(time.Unix(due+1, 0).Sub(p.source.now()))
	}
	select {
	case in := <-p.source.read:
		return p.handleInput(ctx, in)
	case <-p.timer.C:
		return p.flush(ctx)
	case <-lapsed:
		return p.push(ctx, p.source.overdue(p.source.now().Unix())...)
	case <-p.oldestReceipt():
		p.acknowledge()
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// handleInput handles a line, a refused line, or the end of the input.
func (p *sender) handleInput(ctx context.Context, in input) error {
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
		s.resyncs++
		in.nth = s.resyncs
	case in.verb == complete && s.hasRefused:
		p.abandonResync(refusedLine)
		return nil
	case in.verb == complete:
		s.begun = false
	}
	return p.change(ctx, in.item)
}

// change sends the change of a new line. If several leases are for the same delegated prefix, the cluster gets only the newest. So change skips an older
// lease, and sends that lease later, when the newer lease has ended or expired.
func (p *sender) change(ctx context.Context, it item) error {
	s, now := p.source, p.source.now().Unix()
	next := s.overdue(now)
	send, left := true, (*item)(nil)
	switch c := it.change.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		send = s.recordLease(&it, c.Upsert, now)
	case *ingestv1.Change_End:
		known := s.shared.Has(it.prefix) // an unknown prefix may be the masked form of a known one: the cluster checks the client
		send, left = s.shared.Leave(it.prefix, s.resyncs, now)
		send = send || !known
	}
	if !send {
		it.change = nil
	}
	if next = append(next, it); left != nil {
		next = append(next, *left)
	}
	return p.push(ctx, next...)
}

// push adds items to source.pending, and sends them. It adds all of them first, so that the next Run has them if the session is lost
// meanwhile.
func (p *sender) push(ctx context.Context, items ...item) error {
	p.source.pending = append(p.source.pending, items...)
	for i := range items {
		if err := p.send(ctx, &items[i]); err != nil {
			return err
		}
	}
	return nil
}

// refusedLine is a reason for abandonResync.
const refusedLine = "a line of it was refused"

// abandonResync gives up the current resync, and logs the reason. The end of the resync is never sent, so the cluster removes no lease.
func (p *sender) abandonResync(why string) {
	s := p.source
	s.begun, s.hasRefused, s.open, s.abandoned = false, false, false, s.resyncs
	s.incomplete.Add(1)
	s.config.Logger.Error("a resync is incomplete; keeping the leases that it has, and removing none", "reason", why)
}

// end handles the end of the input. err is io.EOF, or the error of reading.
func (p *sender) end(ctx context.Context, err error) error {
	s := p.source
	s.ended = true
	if !errors.Is(err, io.EOF) {
		s.err = fmt.Errorf("%w: %w", ErrInput, err)
	}
	switch {
	case !s.begun:
	case !s.config.Resync || s.err != nil:
		s.cut.Store(true)
		p.abandonResync("the input ended before it was complete")
	case s.hasRefused:
		p.abandonResync(refusedLine)
	case s.lines.Load() == 0: // perhaps the program that writes the input has failed
		p.abandonResync("the input has no lines")
	default:
		s.begun = false
		return p.push(ctx, item{verb: complete})
	}
	return nil
}

// send passes an item to the sink. It must be the first unsent item of source.pending.
func (p *sender) send(ctx context.Context, it *item) error {
	if p.sent == p.flushed && p.timer != nil {
		p.timer.Reset(flushAfter)
	}
	p.sent++
	switch it.verb {
	case begin:
		return p.sink.BeginResync(ctx, feed.Statement{Links: it.links, All: true}) // the writer of the input declares that the resync has all leases
	case complete:
		return p.sink.EndResync(ctx)
	}
	if it.change == nil {
		return nil // the line changes nothing, but is still acknowledged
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

// flush flushes the sink, and stores the receipt.
func (p *sender) flush(ctx context.Context) error {
	p.timer.Stop()
	request := p.sink.UnhurriedReceipt
	if somebodyWaits := p.source.config.Acknowledged != nil || p.source.ended; somebodyWaits {
		request = p.sink.Receipt
	}
	acknowledged, err := request(ctx)
	if err != nil {
		return err
	}
	p.receipts = append(p.receipts, receipt{acknowledged, p.sent - p.flushed})
	p.flushed = p.sent
	return nil
}

// acknowledge removes the items of the oldest receipt from source.pending.
func (p *sender) acknowledge() {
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
	p.sent -= n
	p.flushed -= n
	if last > 0 && s.config.Acknowledged != nil {
		s.config.Acknowledged(last)
	}
}
