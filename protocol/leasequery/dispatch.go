package leasequery

import (
	"math"
	"net/netip"
	"slices"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
)

// dispatcher wakes the subscriptions that a change may concern. It reads each change once for all subscriptions. It also tells each subscription
// which changes the subscription can skip. Waking too many subscriptions is harmless, because each subscription decides by itself what to send.
type dispatcher struct {
	mu         sync.Mutex
	all        map[*interest]struct{}
	byTopic    map[topic][]*interest
	position   uint64 // the number of the change up to which all changes were dispatched
	newest     uint64 // the number of the newest change in the view that was read last
	links      uint64 // History.LinksChanged of the view that was read last
	restricted bool   // whether any subscription so far has had a Restriction
	lengths    []int  // the prefix lengths in Restriction.Links of all subscriptions so far
	woken      int    // how many subscriptions were woken for the current page of changes

	page     [feedPage]binding.Mark
	client   binding.Client
	topics   []topic
	selected []binding.LinkID
}

// interest is the dispatcher's record of one subscription. dispatcher.mu guards all fields except wake.
type interest struct {
	wake        func()
	topics      []topic
	linkAddress netip.Addr
	links       []binding.LinkID // the links that linkAddress selected when the topics were made
	left        bool             // whether subscribedLinks.left contained links when the topics were made
	hits
}

// hits is the range of changes that may concern a subscription.
type hits struct {
	from        uint64 // the dispatcher has checked only the changes with a higher number than this
	first, last uint64 // both are 0 if no change concerns the subscription
}

// unbounded is the value of hits.last when the subscription's topics may be out of date. Any later change may then concern it.
const unbounded = math.MaxUint64

// Dispatch reads the changes since its last call, and wakes the subscriptions that they may concern: see Subscription.WakeWith. It returns
// how many it has woken. Call it after each change (see Changed), and about once a second even if nothing changes.
func (e *Engine) Dispatch() (woken int) {
	d := &e.dispatcher
	var held binding.History
	defer release(&held)
	for more, until := true, uint64(0); more; {
		d.mu.Lock() // for one page, so that subscriptions can go on between the pages
		more = len(d.all) > 0 && d.dispatchPage(e, &held)
		if until == 0 {
			until = d.newest
		}
		more = more && d.position < until
		woken, d.woken = woken+d.woken, 0
		d.mu.Unlock()
	}
	return woken
}

// renewView sets *held to the newest view, unless the old view can be reused. The old view is reused if it contains all changes of the page, and
// the page is not the last one. Reuse avoids waiting: a new view cannot be taken while a log entry is being applied.
func (d *dispatcher) renewView(s State, held *binding.History, page []binding.Mark) {
	if *held == nil || len(page) < feedPage || (*held).Change() < max(d.newest, page[len(page)-1].Change) {
		release(held)
		*held = s.Latest()
	}
}

// dispatchPage reads one page of changes from the feed, and wakes the subscriptions that these changes may concern. It reports whether the feed may
// have more changes.
func (d *dispatcher) dispatchPage(e *Engine, held *binding.History) (more bool) {
	marks, kept := e.state.Feed().After(d.position, d.page[:0])
	d.renewView(e.state, held, marks)
	v := *held
	back := v.Change() < d.newest
	d.newest = v.Change()
	if back || !kept || d.position < v.HistoryAfter() || e.isStale(false) {
		for i := range d.all { // each finds out by itself what that means for it
			if d.hit(i, d.position+1, unbounded); back {
				i.from = unbounded
			}
		}
		d.position, d.links = horizon(v), v.LinksChanged()
		return false
	}
	d.checkLinks(v)
	if len(marks) > 0 {
		first, last := marks[0].Change, marks[len(marks)-1].Change
		for _, i := range d.byTopic[everything] {
			d.hit(i, first, last)
		}
		if len(d.byTopic[everything]) < len(d.all) {
			d.dispatch(e, v, marks)
		}
		d.position = last
	}
	if d.position >= v.Change() {
		d.position = max(d.position, horizon(v))
	}
	return len(marks) == feedPage
}

// horizon returns the change number up to which the view is complete. Every change that is made after the view gets a higher number.
func horizon(v binding.History) uint64 { return max(v.Change(), binding.ChangesFrom(v.Clock())) }

// checkLinks wakes each subscription whose link-address now selects a different set of links.
func (d *dispatcher) checkLinks(v binding.History) {
	if d.links == v.LinksChanged() {
		return
	}
	d.links = v.LinksChanged()
	for i := range d.all {
		if i.linkAddress.IsValid() {
			if d.selected = v.SelectLinks(d.selected[:0], i.linkAddress); !slices.Equal(d.selected, i.links) {
				d.hit(i, d.position+1, unbounded)
			}
		}
	}
}

// dispatch wakes the subscriptions that the changes in marks may concern. For each change, it reads the client and looks up the subscriptions by the
// client's topics. It skips changes that the view no longer contains.
func (d *dispatcher) dispatch(e *Engine, v binding.History, marks []binding.Mark) {
	var large []uint64 // places of clients that are read only once, because each read takes long
	for _, m := range marks {
		if slices.Contains(large, m.Place) || !v.At(m, &d.client) {
			continue
		}
		if e.relays.slots.Load() != nil {
			e.relays.note(findChange(d.client.Entries, m.Change)) // busy subscriptions have few stretches to pass over
		}
		d.topics = e.appendTopics(d.topics[:0], &d.client)
		if d.restricted {
			d.topics = e.appendRestrictions(d.topics, v, &d.client, d.lengths)
		}
		last := m.Change
		if len(d.client.Entries) > wholeClient && v.Since(binding.Mark{Place: m.Place}, &d.client) {
			large, last = append(large, m.Place), marks[len(marks)-1].Change
		}
		for _, t := range d.topics {
			for _, i := range d.byTopic[t] {
				d.hit(i, m.Change, last)
			}
		}
	}
	clear(d.client.Entries[:cap(d.client.Entries)]) // they would keep old state in memory
	d.client.DUID = nil
}

// hit records that the changes from first to last may concern a subscription. It wakes the subscription, unless the subscription already has
// recorded hits.
func (d *dispatcher) hit(i *interest, first, last uint64) {
	if last <= i.from && last != unbounded { // it has read further than the dispatcher
		return
	}
	if i.last == 0 {
		i.first = first
		d.woken++
		i.wake()
	}
	i.last = max(i.last, last)
}

// readHits returns the range of changes that may concern a subscription. upTo is the number of the last change that has been dispatched.
func (d *dispatcher) readHits(i *interest) (_ hits, upTo uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.all[i]; !ok {
		return hits{}, 0
	}
	return i.hits, d.position
}

// wait registers a subscription as waiting. The subscription has sent all changes up to its position. The dispatcher wakes it at the next change
// that may concern it. If such a change may already have happened, wait wakes the subscription immediately.
func (d *dispatcher) wait(s *Subscription) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := &s.interest
	if _, ok := d.all[i]; !ok || i.last == unbounded || i.left || len(s.links.left) > 0 || !slices.Equal(i.links, s.links.selected) {
		d.enter(s)
	}
	switch {
	case i.last > s.position || i.from > s.position:
		i.first = max(i.first, s.position+1)
		i.wake()
	default:
		i.hits = hits{from: s.position}
	}
}

// enter registers a subscription under its current topics. The topics apply only to changes that are dispatched from now on.
func (d *dispatcher) enter(s *Subscription) {
	i := &s.interest
	if d.remove(i); len(d.all) == 0 {
		d.all, d.byTopic = map[*interest]struct{}{}, map[topic][]*interest{}
		d.position, d.newest, d.links = s.position, s.newest, s.links.version
	}
	d.all[i] = struct{}{}
	i.topics, i.linkAddress = s.appendTopics(i.topics[:0]), s.links.address
	i.links, i.left = append(i.links[:0], s.links.selected...), len(s.links.left) > 0
	for _, t := range i.topics {
		d.byTopic[t] = append(d.byTopic[t], i)
	}
	if x := &s.filter.restrictor; x.applies {
		d.restricted = true
		for _, p := range x.links {
			if !slices.Contains(d.lengths, p.Bits()) {
				d.lengths = append(d.lengths, p.Bits())
			}
		}
	}
	i.hits = hits{from: max(d.position, s.position)}
	if s.links.address.IsValid() && s.links.version < d.links {
		i.hits = hits{from: unbounded, last: unbounded}
	}
}

// leave removes a subscription from the dispatcher.
func (d *dispatcher) leave(i *interest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remove(i)
}

func (d *dispatcher) remove(i *interest) {
	if _, ok := d.all[i]; !ok {
		return
	}
	delete(d.all, i)
	for _, t := range i.topics {
		if d.byTopic[t] = slices.DeleteFunc(d.byTopic[t], func(other *interest) bool { return other == i }); len(d.byTopic[t]) == 0 {
			delete(d.byTopic, t)
		}
	}
}

// WakeWith makes Engine.Dispatch call wake when the subscription waits (see Waiting) and may have something to send. The caller then needs
// neither Changed nor a call of Next each second. wake must not block, or use the subscription. Call WakeWith before Next.
func (s *Subscription) WakeWith(wake func()) { s.interest.wake = wake }

// passOver advances the subscription's position to skip irrelevant changes. The dispatcher has already checked that these changes do not concern the
// subscription.
func (s *Subscription) passOver() {
	to := s.dispatched
	if s.position < s.hits.last {
		to = min(to, max(s.hits.first, 1)-1)
	}
	if s.position >= s.hits.from && to > s.position && !s.isMidClient && s.missing == "" {
		s.position, s.seen = to, max(s.seen, binding.ChangeTime(to+1))
		s.dropMarks()
	}
}

// askDispatcher asks the dispatcher which changes the subscription can skip, and skips them. Call it only while the subscription holds no view.
func (s *Subscription) askDispatcher() {
	if s.interest.wake != nil {
		s.hits, s.dispatched = s.engine.dispatcher.readHits(&s.interest)
		s.passOver()
	}
}

// leaveDispatcher removes the subscription from the dispatcher. The subscription then examines every change itself, until the next time that it
// waits.
func (s *Subscription) leaveDispatcher() {
	if s.interest.wake != nil {
		s.engine.dispatcher.leave(&s.interest)
		s.hits, s.dispatched = hits{}, 0
	}
}
