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

// follower holds the state of one Run of a Source.
type follower struct {
	source     *Source
	sink       feed.Sink
	resyncDue  bool      // whether a resync must be sent as soon as possible
	nextResync time.Time // when the next scheduled resync is due

	unsent []unsentLease // the new leases that wait for their event, oldest first

	config    configuration
	linksSent bool // whether the cluster has got the family and the links

	looks          look.Round[feed.Proof] // the look requests that wait for a complete lease file
	looksSince     time.Time              // when the oldest waiting look request arrived
	completeAt     time.Time              // start time of the latest read that certainly found all leases
	leftOut        look.LeftOut           // the leases whose lines in the accepted file cannot be parsed
	acceptedReadAt time.Time              // when the accepted file was first read

	accepted        *content      // the contents that were accepted last
	mayBeIncomplete bool          // whether the only accepted file so far was read while dnsmasq was still writing it
	candidate       *content      // the latest contents of the file; they are accepted if they stay unchanged for a moment
	readAt          time.Time     // when the candidate was first read; without a candidate, when the accepted contents were read
	waitingSince    time.Time     // when the agent first read a change of the file that is not accepted yet; zero if there is no such change
	rereadDelay     time.Duration // delay until the file is read again; 0 means to wait for the file's next change

	// open is the accepted file, or nil. The file stays open, so that no other file can get its inode number after it is removed.
	open   *os.File
	writes *filewatch.Writes // reports the writes to the accepted file
}

// run follows dnsmasq's lease file until ctx ends.
func (f *follower) run(ctx context.Context) (err error) {
	f.openState()
	f.source.known.scriptWorks = false // events since the last Run may be lost
	defer func() { f.source.setProblem(stateFile, f.source.known.journal.close()) }()
	defer f.closeFile()
	defer f.looks.End(feed.Proof{})
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	fileChanged := make(chan struct{}, 1)
	group.Go(func() { f.watchFile(ctx, fileChanged) })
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
		unwritten := cmp.Or(f.checkFormer(), f.source.kernel.CheckReadOnly(f.source.config.Leases, f.source.config.IPv4))
		if err := f.resyncIfDue(ctx); err != nil {
			return err
		}
		if err := f.sendUnsent(ctx); err != nil {
			return err
		}
		f.answerLooks(began, unwritten)
		if err := f.wait(ctx, fileChanged, events); err != nil {
			return err
		}
	}
}

// openState opens the state file, Config.State, and loads its leases. If an earlier Run already knows a lease, the state file does not replace that lease.
func (f *follower) openState() {
	k := f.source.known
	if f.source.config.State == "" {
		return
	}
	if k.journal != nil {
		f.source.setProblem(stateFile, k.journal.rewrite(k.leases))
		return
	}
	m, held, err := openJournal(f.source.config.State)
	f.source.setProblem(stateFile, err)
	if m != nil {
		k.journal = m
		maps.DeleteFunc(held, func(a netip.Addr, _ lease) bool { return a.Is4() != f.source.config.IPv4 }) // another agent has used the file before
		maps.Copy(held, k.leases)
		k.leases, k.server = held, cmp.Or(k.server, m.server.duid)
		k.writers.keptOpen = k.writers.keptOpen || m.server.keptOpen
	}
}

// watchFile signals fileChanged each time that dnsmasq's lease file may have changed.
func (f *follower) watchFile(ctx context.Context, fileChanged chan<- struct{}) {
	b := f.source.newBell()
	defer func() { _ = b.Close() }() // an error in closing the watch loses nothing
	for {
		if _, err := b.Wait(ctx, nil, poll); err != nil {
			return
		}
		select {
		case fileChanged <- struct{}{}:
		default:
		}
	}
}

// listen receives the events of dnsmasq's script. It retries while the socket cannot be opened.
func (f *follower) listen(ctx context.Context, events chan delivery) {
	for ctx.Err() == nil {
		l, err := listen(f.source.config.Socket, f.source.badEvent)
		if err == nil {
			f.source.setProblem(eventSocket, nil)
			l.out = events
			err = l.serve(ctx)
		}
		if err == nil {
			return
		}
		f.source.setProblem(eventSocket, err)
		if retry.PauseFor(ctx, poll) != nil {
			return
		}
	}
}

// wait blocks until the file changes, a timer expires, a look is requested or an event arrives. It handles the event.
func (f *follower) wait(ctx context.Context, fileChanged <-chan struct{}, events <-chan delivery) error {
	most := time.Hour
	if f.rereadDelay > 0 {
		most = f.rereadDelay
	}
	if f.canResync() {
		most = max(min(most, time.Until(f.nextResync)), 0)
	}
	if !f.config.retry.IsZero() {
		most = min(most, time.Until(f.config.retry))
	}
	if len(f.looks) > 0 {
		most = min(most, settleTime)
	}
	if len(f.unsent) > 0 {
		most = min(most, time.Until(f.unsent[0].until))
	}
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
	case <-fileChanged:
	case <-f.source.looks.Wake():
	case d := <-events:
		return f.handleEvent(ctx, d)
	}
	return nil
}

// handleEvent applies an event of dnsmasq's script, and answers it.
func (f *follower) handleEvent(ctx context.Context, d delivery) error {
	if d.event.lease.address.Is4() != f.source.config.IPv4 {
		d.answer <- nil // one script serves both families
		return nil
	}
	f.source.count(func(t *Totals) { t.Events++ })
	k := f.source.known
	k.scriptWorks = k.scriptWorks || f.canResync()
	noticed := k.missing[d.event.lease.address].noticed
	changed, ended := k.applyEvent(d.event, d.received)
	d.answer <- nil
	if changed == nil { // a lease waits no longer if its event adds nothing
		changed = f.unsentFor(&d.event)
	}
	all := differences{endTimeUnknown: d.received.Sub(noticed) > poll} // then the file has lacked the lease for long, and the time of its end is unknown
	if ended != nil {
		all.ended = append(all.ended, *ended)
	}
	if changed != nil && !f.resyncDue {
		all.changed = append(all.changed, *changed)
	}
	return f.sendChanges(ctx, &all, d.received.UnixMilli())
}

// checkFile reads dnsmasq's lease file if the file may have changed. It accepts the new contents when two reads in a row give the same result.
func (f *follower) checkFile(ctx context.Context) error {
	f.rereadDelay = 0
	path := f.source.config.Leases
	if err := f.checkOrphan(); err != nil {
		f.source.setProblem(leaseFile, err)
		f.accepted, f.candidate = nil, nil
		f.resyncDue, f.source.standstill = true, standstill{}
		return nil
	}
	now := time.Now()
	info, err := os.Stat(path)
	if err != nil {
		f.source.setProblem(leaseFile, openError(err))
		return nil
	}
	if err := f.checkSpace(info); err != nil {
		f.source.setProblem(leaseFile, err)
		return nil
	}
	if f.candidate == nil && f.accepted != nil && (filewatch.Stamp{Info: f.accepted.info, Read: f.readAt}).Fits(info) {
		f.completeAt = now
		f.source.setProblem(leaseFile, nil)
		return nil
	}
	writers := &f.source.known.writers
	if os.SameFile(f.source.file, info) { // otherwise the writes are for checkFormer
		f.writes.Tell(writers.onWrite, writers.onClose)
	}
	c, err := readFile(path)
	if err != nil {
		f.source.setProblem(leaseFile, openError(err))
		return nil
	}
	if f.candidate == nil && f.accepted != nil && f.accepted.same(c) && os.SameFile(f.accepted.info, c.info) {
		f.readAt, f.completeAt = now, now
		writers.copied() // it makes no difference who wrote the same text again
		f.source.setProblem(leaseFile, nil)
		return nil
	}
	if f.candidate == nil || !f.candidate.same(c) {
		if f.candidate != nil {
			f.source.count(func(t *Totals) { t.Unstable++ })
		}
		f.candidate, f.readAt = c, now
	}
	if f.waitingSince.IsZero() {
		f.waitingSince = now
	}
	if writers.unsure() && now.Sub(f.waitingSince) < closeTimeout {
		f.rereadDelay = settleTime
		return nil
	}
	return f.checkCandidate(ctx, c, now)
}

// checkCandidate accepts the contents c, whose read began at the time now, if dnsmasq has finished writing them.
func (f *follower) checkCandidate(ctx context.Context, c *content, now time.Time) error {
	path := f.source.config.Leases
	lacks, patience := c.checkComplete(), incompleteTimeout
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
	if f.rereadDelay = settle - now.Sub(f.readAt); f.rereadDelay > 0 {
		if now.Sub(f.waitingSince) > busy && lacks == nil && !c.mayBeCut() {
			if twice, err := readFile(path); err == nil && twice.same(c) {
				f.completeAt = now
				return f.acceptBusyFile(ctx, c)
			}
		}
		return nil
	}
	f.rereadDelay = 0
	if lacks != nil {
		f.rereadDelay = poll
		if now.Sub(f.waitingSince) > patience {
			f.source.setProblem(leaseFile, fmt.Errorf("lease file %s: %w", path, lacks))
		}
		return nil
	}
	f.completeAt = now
	return f.acceptFile(ctx, c, true)
}

// acceptBusyFile accepts a file that dnsmasq may still be writing. The file is accepted again when it is certainly complete.
func (f *follower) acceptBusyFile(ctx context.Context, c *content) error {
	again, asked := f.rereadDelay, f.readAt
	err := f.acceptFile(ctx, c, false)
	f.candidate, f.readAt, f.rereadDelay = c, asked, again
	return err
}

// acceptFile applies the contents of the lease file to the lease table, and sends the changes. whole is true if the file is certainly complete.
func (f *follower) acceptFile(ctx context.Context, c *content, whole bool) error {
	f.source.setProblem(leaseFile, nil)
	parse := parseLine
	if f.source.config.IPv4 {
		parse = parseLine4
	}
	s := parseLeasesBy(parse, c.text)
	copied := whole && f.source.known.writers.copied()
	s.replaced, s.first = f.keepOpen(c) || copied, !f.canResync()
	s.replaced4 = s.replaced && f.source.config.IPv4
	d := f.source.known.applyFile(&s, whole, f.serverTime(f.readAt), c.modified)
	f.source.report(s.problems)
	f.leaveOut(s.problems)
	f.acceptedReadAt = f.readAt
	d.endTimeUnknown = s.first // for the first whole file of a Run it is not known when leases ended: the file was not followed before
	f.mayBeIncomplete = !whole && f.accepted == nil
	f.accepted, f.candidate = c, nil
	f.waitingSince = time.Time{}
	f.source.standstill.noteAccepted(c)
	f.source.count(func(t *Totals) { t.Files++ })
	if f.resyncDue = f.resyncDue || d.mayHaveLost; f.resyncDue {
		d.changed, d.unreported = nil, nil // the resync that follows sends these. With a new memory it ends nothing, so the ends are sent here
	}
	if err := f.sendUnsent(ctx); err != nil {
		return err
	}
	for _, l := range d.unreported {
		f.unsent = append(f.unsent, unsentLease{l, time.Now().Add(scriptTimeout)})
	}
	return f.sendChanges(ctx, &d, c.modified.UnixMilli())
}
