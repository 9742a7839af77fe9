package dnsmasq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
)

const (
	poll               = time.Second            // how often the file is looked at when the kernel does not tell of changes
	settleTime         = 20 * time.Millisecond  // how long a file must not have changed to be believed
	busyFileTimeout    = 200 * time.Millisecond // after which one that changes all the time is believed too, but for what it lacks
	incompleteTimeout  = 10 * time.Second       // how long a file may be incomplete before that is trouble
	incompleteTimeout4 = time.Second            // the same for IPv4, where the cluster takes missing leases for free addresses
)

// follower is one Run of a Source.
type follower struct {
	source *Source
	sink   feed.Sink
	due    bool      // a full statement is
	next   time.Time // when the next one is due

	believed  *content      // what was taken last
	hurried   bool          // what was taken so far was taken once, and perhaps not whole
	candidate *content      // what was read last and may be believed if it does not change
	asked     time.Time     // when the candidate was read first; without one, when what is believed was read
	waiting   time.Time     // since when nothing was believed that was read; zero: nothing waits
	again     time.Duration // after which the file is to be read again; 0: when something happens

	// open keeps the file that was believed open, so that another one cannot get its number when it is removed; nil: none.
	open   *os.File
	writes *writeWatch // of that file
}

// run follows dnsmasq's lease file until ctx ends.
func (f *follower) run(ctx context.Context) (err error) {
	f.remember()
	f.source.known.heard = false // events since the last Run may be lost
	defer func() { f.source.note(stateFile, f.source.known.memory.close()) }()
	defer f.release()
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	rung := make(chan struct{}, 1)
	group.Go(func() { f.ring(ctx, rung) })
	events := make(chan delivery)
	if f.source.config.Socket != "" {
		group.Go(func() { f.listen(ctx, events) })
	}
	for {
		if err := f.checkFile(ctx); err != nil {
			return err
		}
		if f.canResync() && (f.due || !time.Now().Before(f.next)) {
			if err := f.statement(ctx); err != nil {
				return err
			}
		}
		if err := f.wait(ctx, rung, events); err != nil {
			return err
		}
	}
}

// remember opens the memory of dnsmasq's leases, Config.State. What was known in an earlier Run is newer than it.
func (f *follower) remember() {
	k := f.source.known
	if f.source.config.State == "" {
		return
	}
	if k.memory != nil {
		f.source.note(stateFile, k.memory.rewrite(k.held))
		return
	}
	m, held, err := openJournal(f.source.config.State)
	f.source.note(stateFile, err)
	if m != nil {
		k.memory = m
		maps.DeleteFunc(held, func(a netip.Addr, _ lease) bool { return a.Is4() != f.source.config.IPv4 }) // another agent has used the file before
		maps.Copy(held, k.held)
		k.held, k.server = held, cmp.Or(k.server, m.server.duid)
		k.writers.keptOpen = k.writers.keptOpen || m.server.keptOpen
	}
}

// ring passes on that dnsmasq's lease file may have changed.
func (f *follower) ring(ctx context.Context, rung chan<- struct{}) {
	b := f.source.newBell()
	defer func() { _ = b.Close() }() // nothing is lost by a watch that does not end well
	for {
		if _, err := b.Wait(ctx, nil, poll); err != nil {
			return
		}
		select {
		case rung <- struct{}{}:
		default:
		}
	}
}

// listen takes the events of dnsmasq's script in, and opens the socket again while it cannot be.
func (f *follower) listen(ctx context.Context, events chan delivery) {
	for ctx.Err() == nil {
		l, err := listen(f.source.config.Socket, f.source.badEvent)
		if err == nil {
			f.source.note(eventSocket, nil)
			l.out = events
			err = l.serve(ctx)
		}
		if err == nil {
			return
		}
		f.source.note(eventSocket, err)
		if retry.PauseFor(ctx, poll) != nil {
			return
		}
	}
}

// wait waits for something to do, and takes the events of dnsmasq's script.
func (f *follower) wait(ctx context.Context, rung <-chan struct{}, events <-chan delivery) error {
	most := time.Hour
	if f.again > 0 {
		most = f.again
	}
	if f.canResync() {
		most = max(min(most, time.Until(f.next)), 0)
	}
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
	case <-rung:
	case d := <-events:
		return f.handleEvent(ctx, d)
	}
	return nil
}

// handleEvent takes an event of dnsmasq's script, and answers it.
func (f *follower) handleEvent(ctx context.Context, d delivery) error {
	if d.event.lease.address.Is4() != f.source.config.IPv4 {
		d.answer <- nil // one script serves both families
		return nil
	}
	f.source.count(func(t *Totals) { t.Events++ })
	k := f.source.known
	k.heard = k.heard || f.canResync()
	noticed := k.over[d.event.lease.address].noticed
	changed, ended := k.applyEvent(d.event, d.received)
	d.answer <- nil
	all := differences{missed: d.received.Sub(noticed) > poll} // then the file has lacked the lease for long, and nobody knows when it ended
	if ended != nil {
		all.ended = append(all.ended, *ended)
	}
	if changed != nil && !f.due {
		all.changed = append(all.changed, *changed)
	}
	return f.state(ctx, &all, d.received.UnixMilli())
}

// checkFile reads dnsmasq's lease file if it is another than was believed, and believes it if it has not changed since it
// was last read.
func (f *follower) checkFile(ctx context.Context) error {
	f.again = 0
	path := f.source.config.Leases
	info, err := os.Stat(path)
	if err != nil {
		f.source.note(leaseFile, openError(err))
		return nil
	}
	if f.candidate == nil && f.believed != nil && f.believed.isSettled(info, f.asked) {
		f.source.note(leaseFile, nil)
		return nil
	}
	now := time.Now()
	writers := &f.source.known.writers
	f.writes.tell(writers)
	c, err := readFile(path)
	if err != nil {
		f.source.note(leaseFile, openError(err))
		return nil
	}
	if f.candidate == nil && f.believed != nil && f.believed.same(c) {
		f.asked = now
		writers.copied() // it makes no difference who wrote the same text again
		f.source.note(leaseFile, nil)
		return nil
	}
	if f.candidate == nil || !f.candidate.same(c) {
		if f.candidate != nil {
			f.source.count(func(t *Totals) { t.Unstable++ })
		}
		f.candidate, f.asked = c, now
	}
	if f.waiting.IsZero() {
		f.waiting = now
	}
	if writers.unsure() && now.Sub(f.waiting) < closeTimeout {
		f.again = settleTime
		return nil
	}
	lacks, patience := c.missingPart(), incompleteTimeout
	if f.source.config.IPv4 {
		if patience = incompleteTimeout4; errors.Is(lacks, ErrNoDUID) { // without DHCPv6 dnsmasq writes none
			lacks = nil
			if len(c.text) == 0 && f.source.known.server != "" { // but it keeps one that it has had
				lacks = errEmptied
			}
		}
	}
	if f.again = settleTime - now.Sub(f.asked); f.again > 0 {
		if now.Sub(f.waiting) > busyFileTimeout && lacks == nil {
			if twice, err := readFile(path); err == nil && twice.same(c) {
				return f.acceptBusyFile(ctx, c)
			}
		}
		return nil
	}
	f.again = 0
	if lacks != nil {
		f.again = poll
		if now.Sub(f.waiting) > patience {
			f.source.note(leaseFile, fmt.Errorf("lease file %s: %w", path, lacks))
		}
		return nil
	}
	return f.acceptFile(ctx, c, true)
}

// acceptBusyFile believes a file that may not be all that dnsmasq writes. It is believed once more when it is sure to be.
func (f *follower) acceptBusyFile(ctx context.Context, c *content) error {
	again, asked := f.again, f.asked
	err := f.acceptFile(ctx, c, false)
	f.candidate, f.asked, f.again = c, asked, again
	return err
}

// acceptFile takes what the lease file says; whole tells that it is surely all that dnsmasq wrote.
func (f *follower) acceptFile(ctx context.Context, c *content, whole bool) error {
	f.source.note(leaseFile, nil)
	parse := parseLine
	if f.source.config.IPv4 {
		parse = parseLine4
	}
	s := parseLeasesBy(parse, c.text)
	copied := whole && f.source.known.writers.copied()
	s.replaced, s.first = f.hold(c) || copied, !f.canResync()
	if f.source.known.number == 0 {
		f.source.known.number = feed.NewMemory()
	}
	d := f.source.known.applyFile(&s, whole, f.asked, c.modified)
	f.source.report(s.problems)
	d.missed = s.first // for the first whole file of a Run it is not known when leases ended: nobody followed dnsmasq before
	f.hurried = !whole && f.believed == nil
	f.believed, f.candidate, f.waiting = c, nil, time.Time{}
	f.source.count(func(t *Totals) { t.Files++ })
	if f.due = f.due || d.forgot; f.due {
		d.changed = nil // the full statement that follows states these. With a new memory it ends nothing, so the ends are stated here
	}
	return f.state(ctx, &d, c.modified.UnixMilli())
}
