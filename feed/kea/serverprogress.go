package kea

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// progress is how far the pump has got in one run. A look gets a copy after a flush.
type progress struct {
	setup     record.Setup
	fileBegan time.Time // when the newest resync of the lease file began
	listBegan time.Time // when the newest list began, which may not have ended
	list      wholeList
	changed   chan struct{} // closed when another list has ended
	pushed    time.Time     // see pushSpan.complete
}

// wholeList describes the newest list of Kea of which all pages were sent.
type wholeList struct {
	began    time.Time // zero: there was none
	took     time.Duration
	loads    uint64 // see record.ResyncStart
	informed bool   // likewise
}

// flushRequest asks the pump to send the leases that a look has found, and to flush.
type flushRequest struct {
	found []record.Chunk
	done  chan progress // capacity 1
}

// noteBegin notes the begin of a resync.
func (p *pump) noteBegin(w *readerRun, b *record.ResyncStart) {
	if p.stated = true; b.Setup.Known {
		p.progress.setup = b.Setup
		p.noteSetup(b.Setup)
	}
	if w.file {
		p.progress.fileBegan = time.Now()
	} else {
		p.progress.listBegan, p.beginning = time.Now(), b
	}
}

// noteEnd notes that a reader has sent all leases. listed is when Kea's list began.
func (p *pump) noteEnd(w *readerRun, listed time.Time) {
	if w.begins != nil {
		p.unread.end()
	}
	if b := p.beginning; !w.file && b != nil {
		p.progress.list = wholeList{began: listed, took: time.Since(listed), loads: b.Loads, informed: b.Informed}
		close(p.progress.changed)
		p.progress.changed = make(chan struct{})
	}
}

// flushForLook answers a flushRequest.
func (p *pump) flushForLook(ctx context.Context, q flushRequest) error {
	p.arbiter.advance(p.config.now())
	for _, c := range q.found {
		for i := range c.Rows {
			r := &c.Rows[i]
			if !r.Leased() || !p.arbiter.found(r, c.Asked) {
				continue
			}
			p.inForce.Note(r)
			if err := p.writer.write(ctx, r, c.Asked); err != nil {
				return err
			}
		}
	}
	if err := p.send(ctx); err != nil {
		return err
	}
	p.progress.pushed = p.heard.complete(p.lostPushes.Load())
	q.done <- p.progress
	return nil
}

// pushSpan is the time in which pushes have come without a sign of a gap. Kea does not repeat a lost push. But when the span is as long as the
// longest lifetime, each lease that is still in force was given or renewed within the span.
type pushSpan struct {
	from, to time.Time
	longest  time.Duration
	conn     uint64 // the newest connection. Kea opens another one after a push has failed
	lost     uint64 // Server.lostPushes at the time from
}

// note takes a lease that Kea has pushed just after its transaction.
func (s *pushSpan) note(h *pendingPush, valid uint32, lost uint64) {
	if s.from.IsZero() || h.conn > s.conn || lost != s.lost {
		s.from, s.conn, s.lost = h.arrived, max(s.conn, h.conn), lost
	}
	if s.to = h.arrived; valid != binding.Infinity {
		s.longest = max(s.longest, time.Duration(valid)*time.Second)
	}
}

// complete returns the time up to which the pushes have brought each lease that Kea has given to a client; zero: there is no such time.
func (s *pushSpan) complete(lost uint64) time.Time {
	at := s.to.Add(-lateAfter) // pushes on other connections may still be on their way
	if lost != s.lost || s.longest == 0 || at.Sub(s.from) < s.longest {
		return time.Time{}
	}
	return at
}

// announceAfter is the interval at which the pump checks whether the readers fail, until they have sent links.
const announceAfter = 200 * time.Millisecond

// announceSubnets sends the family and the subnets of a DHCPv4 server whose leases cannot be read, in a resync that does not end. Otherwise the
// cluster would answer that the addresses of these subnets are unknown.
func (p *pump) announceSubnets(ctx context.Context) error {
	if p.stated || p.family.Get() == scan.IPv6 {
		return nil
	}
	if len(p.problems().MissingLeases()) == 0 {
		p.announce.Reset(announceAfter)
		return nil
	}
	var want scan.SourceFamily
	want.Set(scan.IPv4)
	limited, cancel := context.WithTimeout(ctx, time.Second) // pushes wait meanwhile
	defer cancel()
	var links []binding.Link
	var whole bool
	for _, from := range []control.LinkReader{{Control: p.config.Control}, {File: p.config.KeaConfig}} {
		if from.Family, from.Logger = &want, slog.New(slog.DiscardHandler); len(links) == 0 {
			links, whole, _ = from.Read(limited) // the readers report the error
		}
	}
	if len(links) == 0 {
		p.announce.Reset(control.IdlePoll)
		if !p.IPv4() || p.announced {
			return nil
		}
	}
	p.stated, p.announced = len(links) > 0, true
	st := feed.Statement{Family: ingestv1.Family_FAMILY_IPV4, Links: whole, Memory: cmp.Or(p.memory, feed.NewMemory())}
	if err := feed.BeginStatement(ctx, p.sink, st); err != nil {
		return err
	}
	if err := p.writer.links(ctx, links); err != nil {
		return err
	}
	return p.sink.Flush(ctx)
}
