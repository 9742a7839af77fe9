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
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/retry"
)

const (
	poll               = time.Second            // polling interval for a file whose changes the kernel does not report
	settleTime         = 20 * time.Millisecond  // how long a file must stay unchanged to be accepted
	cutSettleTime      = time.Second            // the same for a file that looks as if dnsmasq had paused while writing it: see content.mayBeCut
	busyFileTimeout    = 200 * time.Millisecond // after this time a file that keeps changing is accepted too, but ends no leases
	incompleteTimeout  = 10 * time.Second       // how long a file may be incomplete before that is reported as a problem
	incompleteTimeout4 = time.Second            // the same for IPv4, where the cluster takes missing leases for free addresses
	configRetry        = 2 * time.Second        // delay until a configuration that could not be read is tried again
)

// follower is one Run of a Source.
type follower struct {
	source *Source
	sink   feed.Sink
	due    bool      // whether a resync is due
	next   time.Time // when the next resync is due

	config    configuration
	announced bool // the cluster has the family and the links

	looks      look.Round[feed.Proof] // the requests that wait for a whole file
	looksSince time.Time              // since when they wait
	complete   time.Time              // when the newest read began that has certainly found all leases
	leftOut    look.LeftOut           // the leases of the accepted file that cannot be read
	accepted   time.Time              // when the accepted file was first read
	unwritten  error                  // see checkEvents; it lasts until the file is written

	believed  *content      // the contents that were accepted last
	hurried   bool          // a file was accepted that may have been incomplete
	candidate *content      // the contents that were read last; they are accepted if they do not change
	asked     time.Time     // when the candidate was first read; without a candidate, when the accepted contents were read
	waiting   time.Time     // since when no read was accepted; zero: nothing waits
	again     time.Duration // delay until the file is read again; 0: at its next change

	// open keeps the accepted file open, so that no other file can get its inode number after it is removed; nil: none.
	open   *os.File
	writes *filewatch.Writes // of that file
}

// run follows dnsmasq's lease file until ctx ends.
func (f *follower) run(ctx context.Context) (err error) {
	f.remember()
	f.source.known.heard = false // events since the last Run may be lost
	defer func() { f.source.note(stateFile, f.source.known.memory.close()) }()
	defer f.release()
	defer f.looks.End(feed.Proof{})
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
		f.takeLooks()
		began := time.Now()
		f.checkConfig()
		if err := f.checkFile(ctx); err != nil {
			return err
		}
		unwritten := f.checkFormer()
		if err := f.resyncIfDue(ctx); err != nil {
			return err
		}
		f.answerLooks(began, unwritten)
		if err := f.wait(ctx, rung, events); err != nil {
			return err
		}
	}
}

// remember opens the state file, Config.State. Leases that an earlier Run knew are newer than that file.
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

// ring signals each time that dnsmasq's lease file may have changed.
func (f *follower) ring(ctx context.Context, rung chan<- struct{}) {
	b := f.source.newBell()
	defer func() { _ = b.Close() }() // an error in closing the watch loses nothing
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

// listen receives the events of dnsmasq's script. It retries while the socket cannot be opened.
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
	if !f.config.retry.IsZero() {
		most = min(most, time.Until(f.config.retry))
	}
	if len(f.looks) > 0 {
		most = min(most, settleTime)
	}
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
	case <-rung:
	case <-f.source.looks.Wake():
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
	all := differences{missed: d.received.Sub(noticed) > poll} // then the file has lacked the lease for long, and the time of its end is unknown
	if ended != nil {
		all.ended = append(all.ended, *ended)
	}
	if changed != nil && !f.due {
		all.changed = append(all.changed, *changed)
	}
	return f.state(ctx, &all, d.received.UnixMilli())
}

// checkFile reads dnsmasq's lease file if it differs from the accepted one, and accepts it if it has not changed since the previous read.
func (f *follower) checkFile(ctx context.Context) error {
	f.again = 0
	path := f.source.config.Leases
	if err := f.orphan(); err != nil {
		f.source.note(leaseFile, err)
		f.believed, f.candidate, f.due = nil, nil, true
		return nil
	}
	now := time.Now()
	info, err := os.Stat(path)
	if err != nil {
		f.source.note(leaseFile, openError(err))
		return nil
	}
	if f.candidate == nil && f.believed != nil && (filewatch.Stamp{Info: f.believed.info, Read: f.asked}).Fits(info) {
		f.complete = now
		f.source.note(leaseFile, nil)
		return nil
	}
	writers := &f.source.known.writers
	if os.SameFile(f.source.file, info) { // otherwise the writes are for checkFormer
		f.writes.Tell(writers.wrote, writers.left)
	}
	c, err := readFile(path)
	if err != nil {
		f.source.note(leaseFile, openError(err))
		return nil
	}
	if f.candidate == nil && f.believed != nil && f.believed.same(c) && os.SameFile(f.believed.info, c.info) {
		f.asked, f.complete = now, now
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
	return f.checkCandidate(ctx, c, now)
}

// checkCandidate accepts the contents c, whose read began at the time now, if dnsmasq has finished writing them.
func (f *follower) checkCandidate(ctx context.Context, c *content, now time.Time) error {
	path := f.source.config.Leases
	lacks, patience := c.missingPart(), incompleteTimeout
	if f.source.config.IPv4 {
		if patience = incompleteTimeout4; errors.Is(lacks, ErrNoDUID) { // without DHCPv6 dnsmasq writes none
			lacks = nil
			if len(c.text) == 0 && f.source.known.server != "" { // but it keeps one that it has had
				lacks = errEmptied
			}
		}
	}
	settle, busy := settleTime, busyFileTimeout
	if lacks == nil && c.mayBeCut() {
		settle = cutSettleTime
	}
	if len(f.looks) > 0 { // a query waits
		busy = settleTime
	}
	if f.again = settle - now.Sub(f.asked); f.again > 0 {
		if now.Sub(f.waiting) > busy && lacks == nil && !c.mayBeCut() {
			if twice, err := readFile(path); err == nil && twice.same(c) {
				f.complete = now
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
	f.complete = now
	return f.acceptFile(ctx, c, true)
}

// acceptBusyFile accepts a file that dnsmasq may still be writing. The file is accepted again when it is certainly complete.
func (f *follower) acceptBusyFile(ctx context.Context, c *content) error {
	again, asked := f.again, f.asked
	err := f.acceptFile(ctx, c, false)
	f.candidate, f.asked, f.again = c, asked, again
	return err
}

// acceptFile applies the contents of the lease file; whole means that the file is certainly complete.
func (f *follower) acceptFile(ctx context.Context, c *content, whole bool) error {
	f.source.note(leaseFile, nil)
	parse := parseLine
	if f.source.config.IPv4 {
		parse = parseLine4
	}
	s := parseLeasesBy(parse, c.text)
	copied := whole && f.source.known.writers.copied()
	s.replaced, s.first = f.hold(c) || copied, !f.canResync()
	s.foreign4 = s.replaced && f.source.config.IPv4
	if f.source.known.number == 0 {
		f.source.known.number = feed.NewMemory()
	}
	d := f.source.known.applyFile(&s, whole, f.asked, c.modified)
	f.source.report(s.problems)
	f.leaveOut(s.problems)
	f.accepted = f.asked
	d.missed = s.first // for the first whole file of a Run it is not known when leases ended: the file was not followed before
	f.hurried = !whole && f.believed == nil
	f.believed, f.candidate, f.waiting, f.unwritten = c, nil, time.Time{}, nil
	f.source.count(func(t *Totals) { t.Files++ })
	if f.due = f.due || d.forgot; f.due {
		d.changed = nil // the resync that follows sends these. With a new memory it ends nothing, so the ends are sent here
	}
	return f.state(ctx, &d, c.modified.UnixMilli())
}
