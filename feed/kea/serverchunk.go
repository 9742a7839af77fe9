package kea

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// chunk takes what one of the ways by which Kea's leases come says.
func (p *pump) chunk(ctx context.Context, w *readerRun, c record.Chunk) error {
	p.arbiter.advance(p.config.now())
	p.steps.look(p.arbiter.now)
	if w.file {
		p.age.note(&c)
	}
	switch {
	case c.Begin != nil:
		p.noteBegin(w, c.Begin)
		return p.begin(ctx, w, c.Begin)
	case c.End:
		p.noteEnd(w, c.Listed)
		return p.end(ctx, w)
	case c.Doubt != "":
		p.leaveOut(c.Unread, c.Doubt)
		p.requestResync(c.Doubt)
		if c.Rewritten {
			return p.doubted(ctx)
		}
		return nil
	case c.Receipt != nil:
		receipt, err := p.sink.Receipt(ctx)
		if err == nil {
			c.Receipt <- receipt
		}
		return err
	case c.Events:
		return p.events(ctx, c)
	case c.Gone:
		return p.endUnlisted(ctx, c)
	}
	return p.snapshotRows(ctx, w, c)
}

// pages is the way by Kea's memory; nil: Kea cannot be asked.
func (p *pump) pages() *readerRun {
	if n := len(p.readers); n > 0 && !p.readers[n-1].file {
		return p.readers[n-1]
	}
	return nil
}

// begin begins a full statement of Kea's leases; one of the way that is under way is void then. The lease file makes none
// where Kea can be asked: a file may lack leases that Kea has (after a kill -9 of Kea in the middle of a compaction, for
// one), and must not sweep them.
func (p *pump) begin(ctx context.Context, w *readerRun, b *record.ResyncStart) error {
	if p.open == w {
		p.open = nil
		p.arbiter.endResync()
	}
	if b.Loaded.After(p.arbiter.loaded) {
		p.arbiter.loaded = b.Loaded
	}
	if !b.Partial && !p.config.Control.Informed() && p.senders.notice() != "" {
		// This agent has also stated leases that only the HA partner has. They must not end because this agent's own Kea does not list them.
		b.Memory, b.Since = feed.NewMemory(), p.arbiter.now
	}
	p.checkClock()
	p.arbiter.updated = p.progress.setup.Partner && !b.SQL && p.senders.notice() == ""
	p.sql, p.overwritten = b.SQL, p.overwritten || b.Overwritten
	if anew := b.Memory != p.memory && (b.Memory != 0 || !b.SQL); (anew || !b.Partial) && (!w.file || p.pages() == nil) {
		if anew {
			if err := p.apart(ctx, b.Since); err != nil {
				return err
			}
			p.memory = b.Memory
			if w.file && b.Since.After(p.arbiter.loaded) {
				p.arbiter.loaded = b.Since // Kea writes a lease before it pushes it, so one that the file does not have is lost
			}
		}
		if !b.Partial {
			p.arbiter.begin()
			p.open, p.looked, p.vague, p.lost = w, p.arbiter.now, false, p.lostPushes.Load()
			p.strays.begin(b.Links, b.Linked, b.Reserved)
		}
		// Without a partner, a lease goes back only if somebody has set the clock or changed it.
		p.reportsLoss = p.overwritten && p.progress.setup.Partner
		st := feed.Statement{Links: b.Linked && !b.Partial, Memory: b.Memory, Lost: b.Lost || p.reportsLoss, Clock: true, Skew: p.significantSkew()}
		if err := p.beginStatement(ctx, st); err != nil {
			return err
		}
	}
	if w.file && p.pages() != nil && p.open == nil {
		if err := p.doubted(ctx); err != nil {
			return err
		}
	}
	return p.writer.links(ctx, b.Links)
}

// doubted has the cluster compare what follows with what it knows, by the times of the transactions: the lease file may be somebody's backup, and older.
// This takes a statement of its own, which ends no lease because it is never ended. One that was under way is void, and another one follows.
func (p *pump) doubted(ctx context.Context) error {
	if p.open != nil {
		p.open = nil
		p.arbiter.endResync()
	}
	return p.beginStatement(ctx, feed.Statement{Memory: feed.NewMemory()})
}

// apart states again what came since Kea may have begun without its leases, before anybody noticed that: as part of a statement of its own
// that does not end. Beside the leases that Kea had before, it would be taken for a proof that Kea still has these.
func (p *pump) apart(ctx context.Context, since time.Time) error {
	begun := false
	for _, s := range p.arbiter.known {
		if !s.live || s.arrived.Before(since) || p.writer.expired(&s.row) {
			continue
		}
		if !begun {
			begun = true
			if err := p.beginStatement(ctx, feed.Statement{Memory: feed.NewMemory()}); err != nil {
				return err
			}
		}
		if err := p.writer.write(ctx, &s.row, p.arbiter.now); err != nil {
			return err
		}
	}
	return nil
}

// end ends the full statement of one way by which Kea's leases come. When the lease file has told what it has, Kea is asked.
func (p *pump) end(ctx context.Context, w *readerRun) error {
	if pages := p.pages(); w.file && pages != nil {
		pages.want()
		return p.sink.Flush(ctx)
	}
	if p.open != w {
		return nil
	}
	if !p.sql { // with a database, a lease that Kea does not list may be lost: Kea is not asked about it, and it does not end
		err := p.arbiter.notResynced(p.looked, w.file, func(r *record.Row, ask bool) error {
			if ask {
				p.ask(r, pages.LagAsk, false)
			}
			return p.writer.write(ctx, r, p.arbiter.now)
		})
		if err != nil {
			return err
		}
	}
	p.open, p.overwritten = nil, p.overwritten && !p.reportsLoss
	p.arbiter.endResync()
	p.strays.end(p.log)
	p.mendedPushes.Store(p.lost)
	if p.vague {
		w.want()
	}
	p.counter.add(func(t *ServerTotals) { t.Resyncs++ })
	p.checkClock()
	if p.age.known {
		feed.DataSince(p.sink, p.age.oldest)
	}
	return p.sink.EndResync(ctx)
}

// requestResync has Kea asked for everything: the lease file does not tell it.
func (p *pump) requestResync(why string) {
	p.counter.add(func(t *ServerTotals) { t.Gaps++ })
	pages := p.pages()
	if pages == nil {
		p.log.Warn("the lease file may be incomplete, and the source has no command API of Kea; leases may be missing until clients renew them", "reason", why)
		return
	}
	p.log.Warn("the lease file may be incomplete; reading the leases from Kea's command API", "reason", why)
	pages.want()
}

// events states lines of Kea's lease file.
func (p *pump) events(ctx context.Context, c record.Chunk) error {
	p.grown = true
	for i := range c.Rows {
		r := &c.Rows[i]
		if r.Leased() {
			p.written.note(r.Transaction(), p.arbiter.now)
		}
		p.unread.remove(r)
		if !p.arbiter.event(r).take {
			p.counter.add(func(t *ServerTotals) { t.LeftOut++ })
			continue
		}
		p.inForce.Note(r)
		if r.State == record.StateReclaimed {
			continue // when Kea forgets an expired lease, it writes a line with the lifetime 0, as if it had been released
		}
		if err := p.writer.write(ctx, r, p.arbiter.now); err != nil {
			return err
		}
	}
	return p.soon(ctx)
}

// snapshotRows states what was seen when Kea was looked at.
func (p *pump) snapshotRows(ctx context.Context, w *readerRun, c record.Chunk) error {
	if w.file && p.open != nil && p.open != w {
		return nil // Kea's own list is newer than its file
	}
	if p.open == w && c.Asked.Before(p.looked) {
		p.looked = c.Asked
	}
	if newest := newestOf(c.Rows); !w.file && newest > 0 {
		p.written.note(newest, c.Asked) // Kea has it, so its clock is at least so far
		if file, ok := p.readers[0].way.(*fileReader); ok {
			file.evidence.list(newest)
		}
	}
	for i := range c.Rows {
		if p.open == w {
			p.strays.note(&c.Rows[i])
		}
		v := p.arbiter.look(&c.Rows[i], c.Asked, w.file)
		p.vague = p.vague || (v.vague && !w.file)
		r := v.again
		switch {
		case v.take:
			r = &c.Rows[i]
		default:
			p.counter.add(func(t *ServerTotals) { t.LeftOut++ })
			if p.sql {
				continue // Kea may have lost the renewal: the known lease stays, but is not repeated, because that would prove that Kea has it
			}
		}
		if r == nil {
			continue
		}
		if err := p.writer.write(ctx, r, c.Asked); err != nil {
			return err
		}
	}
	return p.soon(ctx)
}

// endUnlisted states the ends of what Kea does not list any more, unless something newer is known.
func (p *pump) endUnlisted(ctx context.Context, c record.Chunk) error {
	for i := range c.Rows {
		r := &c.Rows[i]
		if !p.arbiter.answer(r.Prefix.Addr(), nil, c.Asked).take {
			continue
		}
		if err := p.writer.write(ctx, r, c.Asked); err != nil {
			return err
		}
	}
	return p.soon(ctx)
}

// answered states what Kea said of a lease.
func (p *pump) answered(ctx context.Context, a lookupResult) error {
	p.arbiter.advance(p.config.now())
	if a.lost {
		p.pushMissed()
		return nil
	}
	r, known := a.row, max(a.at, p.arbiter.transaction(a.prefix.Addr()))
	if (a.alone || a.late && p.sql) && (r == nil || r.Transaction() < known) {
		return nil // the known lease may be from the HA partner, or Kea's database has lost it since
	}
	if !p.arbiter.answer(a.prefix.Addr(), r, a.asked).take {
		return nil
	}
	if r == nil {
		r = &record.Row{Prefix: a.prefix, Kind: a.kind, Expire: known}
	}
	p.inForce.Note(r)
	if err := p.writer.write(ctx, r, a.asked); err != nil {
		return err
	}
	return p.sink.Flush(ctx)
}
