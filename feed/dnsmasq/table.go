package dnsmasq

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// pendingEvent is an event that the lease file does not confirm yet.
type pendingEvent struct {
	event    event
	received time.Time
}

// missingLease is a lease that the file lacks since a time. If it comes back as it was, it was never away, or the client did not go far.
type missingLease struct {
	lease   lease
	noticed time.Time
	kept    bool // the cluster keeps it, because dnsmasq may have lost it; dnsmasq's script may still report the end
}

// missingLeaseTimeout is how long a hint waits for the file, and how long what is over is remembered. dnsmasq tries again after a minute when it
// could not write its file.
const missingLeaseTimeout = 90 * time.Second

// leaseTable is what is known of dnsmasq's leases: what was read last, and what events have told.
type leaseTable struct {
	held    map[netip.Addr]lease
	hints   map[netip.Addr]pendingEvent
	gone    map[netip.Addr]pendingEvent // leases whose end dnsmasq's script has reported, but the file does not show yet
	over    map[netip.Addr]missingLease // what ended not long ago
	lacked  map[netip.Addr]bool         // what the file that was believed last lacked, if it was not surely whole
	memory  *journal                    // nil: none
	read    bool                        // the lease file was
	writers writers                     // of the lease file
	server  string                      // dnsmasq's own DUID, as it is written; empty: not known
	doubt   bool                        // dnsmasq may have lost leases since a complete file was used last: see applyFile
	order   []netip.Addr                // the order of the leases in the complete file that was used last; nil: not known
	damage  int                         // how many lines of the file that was used last are damaged so much that not even the address can be read
	number  uint64                      // see feed.Statement.Memory
	stated  int64                       // when everything was stated last, in seconds since 1970; 0: never
	heard   bool                        // dnsmasq's script works and will report each end, so the file alone ends no lease
	event   time.Time                   // when the script reported something last
	unheard time.Time                   // when the file had a new lease first of which the script has not reported anything; zero: none
	losses  uint32                      // how often dnsmasq may have forgotten leases
	failed  func(error)                 // is told when the memory fails, and nil when it works
}

func newLeaseTable(failed func(error)) *leaseTable {
	return &leaseTable{held: map[netip.Addr]lease{}, hints: map[netip.Addr]pendingEvent{}, gone: map[netip.Addr]pendingEvent{},
		over: map[netip.Addr]missingLease{}, failed: failed}
}

// applyEvent takes an event of dnsmasq's script. If the file already has the lease, what the event adds counts immediately, and changed is
// that lease. Otherwise the event is remembered until the file has the lease. If the event reports the end of a lease that the file lacks,
// but that the cluster keeps, ended is that lease.
func (k *leaseTable) applyEvent(e event, received time.Time) (changed, ended *lease) {
	k.event, k.unheard = received, time.Time{}
	a := e.lease.address
	h, ok := k.held[a]
	if !e.gone {
		delete(k.gone, a) // a client has got the address again
	}
	if g, ok := k.hints[a]; ok && g.event.lease.sameClient(&e.lease) && g.event.locates() && !e.added && !e.gone {
		if !e.locates() {
			e.lease.locate(&g.event.lease) // of an event that the file has not confirmed
		}
		e.added = g.event.added
	}
	switch {
	case e.gone:
		if g, ok := k.hints[a]; ok && g.event.lease.sameClient(&e.lease) {
			delete(k.hints, a)
		}
		if ok && e.ends(&h) {
			k.gone[a] = pendingEvent{e, received}
		}
		if o := k.over[a]; !ok && o.kept && e.ends(&o.lease) {
			delete(k.over, a)
			return nil, &o.lease
		}
		return nil, nil
	case ok && h.sameClient(&e.lease) && h.expires == e.lease.expires:
		n := h
		n.learn(e)
		if n == h {
			return nil, nil
		}
		k.set(n)
		return &n, nil
	}
	k.hints[a] = pendingEvent{e, received}
	if e.added {
		k.note(e.granted(received))
	}
	return nil, nil
}

// released reports whether dnsmasq's script has reported the end of the lease h.
func (k *leaseTable) released(h *lease) bool {
	g, ok := k.gone[h.address]
	return ok && g.event.ends(h)
}

// granted is the lease as the event of dnsmasq's script tells of it.
func (e *event) granted(received time.Time) lease {
	l := e.lease
	at := received.Unix()
	if e.remaining > 0 && l.expires != 0 {
		at = l.expires - e.remaining
	}
	l.granted(at)
	return l
}

// learn takes what an event of the same client and expiry tells. What remains was so when dnsmasq's script was run, which is
// as late as the lease's grant or later: so of two lengths the longer one is nearer to the truth.
func (l *lease) learn(e event) {
	if e.locates() {
		l.locate(&e.lease)
	}
	l.guessed = l.guessed && !e.added
	if l.expires != 0 && e.remaining > int64(l.valid) {
		l.granted(l.expires - e.remaining)
	}
}

// differences are what a lease file brings.
type differences struct {
	changed []lease
	ended   []lease
	missed  bool // it is not known when the leases in ended have ended
	forgot  bool // dnsmasq may have forgotten leases, which are not in ended, or renewals
}

// identify finds the clients of leases that have no DUID in the file: those that had the addresses before. Without such a client, the line is refused.
func (k *leaseTable) identify(s *survey) {
	for a, problem := range s.unnamed {
		l, h := s.leases[a], k.held[a]
		if h.duid == "" {
			h = k.over[a].lease
		}
		if h.duid != "" && h.iaid == l.iaid && h.kind == l.kind {
			l.duid = h.duid
			s.leases[a] = l
			continue
		}
		delete(s.leases, a)
		s.refused[a] = true
		s.problems = append(s.problems, problem)
	}
}

// applyFile takes what a lease file of dnsmasq says that was read at a time and written last at another. What one lacks that
// is not surely whole is over only if the one before lacked it too.
func (k *leaseTable) applyFile(s *survey, whole bool, asked, written time.Time) differences {
	var d differences
	k.identify(s)
	lacked := map[netip.Addr]bool{}
	begun := k.server != "" && s.server != k.server // without its leases: dnsmasq keeps its DUID beside them
	k.doubt = k.doubt || begun || s.replaced && k.cut(s) > 0 || s.damage > k.damage
	forgot, newest := k.forgot(s, asked.Unix()) || s.foreign4, k.newest(s)
	d.forgot = s.foreign4
	if k.server = s.server; k.memory != nil {
		k.memory.server = serverFacts{s.server, k.writers.keptOpen}
	}
	maps.DeleteFunc(k.over, func(_ netip.Addr, o missingLease) bool {
		return asked.Sub(o.noticed) > missingLeaseTimeout && !(o.kept && o.lease.leased(asked.Unix()))
	})
	for _, a := range slices.SortedFunc(maps.Keys(s.leases), netip.Addr.Compare) {
		h, held := k.held[a]
		if begun && h.expires == 0 {
			h.expires = -1 // it was given again, which nothing else tells of a lease that never ends
		}
		n := k.merge(s.leases[a], h, held, asked, written)
		known := h
		if o := k.over[a]; !held && o.kept {
			known = o.lease
		}
		if (n.endsBefore(&known) || held && k.displaces(&n, &h, asked.Unix())) && newest <= known.transaction {
			n.precede(&known)
			d.forgot = true
		}
		if !held && k.event.Before(written.Add(-time.Second)) && k.unheard.IsZero() {
			k.unheard = asked
		}
		if !held || n != h {
			k.set(n)
			d.changed = append(d.changed, n)
		}
	}
	if !k.unheard.IsZero() && asked.Sub(k.unheard) > missingLeaseTimeout {
		k.heard = false
	}
	for _, a := range slices.SortedFunc(maps.Keys(k.held), netip.Addr.Compare) {
		if _, there := s.leases[a]; there || s.refused[a] {
			continue
		}
		if !whole && !k.lacked[a] {
			lacked[a] = true
			continue
		}
		h := k.held[a]
		kept := (forgot || k.heard) && !k.released(&h)
		switch {
		case !kept:
			d.ended = append(d.ended, h)
		case forgot:
			d.forgot = true
		default: // if the lease has ended, the script reports it; until then a statement without the lease must not end it
			k.number = feed.NewMemory()
		}
		k.over[a] = missingLease{h, asked, kept}
		delete(k.held, a)
		k.write(entry{Address: a, Gone: true})
	}
	maps.DeleteFunc(k.hints, func(_ netip.Addr, g pendingEvent) bool {
		return !g.event.lease.leased(written.Unix()) || asked.Sub(g.received) > missingLeaseTimeout
	})
	maps.DeleteFunc(k.gone, func(a netip.Addr, g pendingEvent) bool {
		// dnsmasq writes its file before it runs the script: if a file read after the event has the lease, the client got it again.
		_, held := k.held[a]
		_, there := s.leases[a]
		return !held || there && g.received.Before(asked)
	})
	k.read, k.lacked, k.doubt, k.damage = true, lacked, k.doubt && !whole, s.damage
	if whole {
		k.order = s.order
	}
	if d.forgot {
		k.number = feed.NewMemory()
		k.losses++
	}
	return d
}

// upsert is the message that states the lease l; now is in milliseconds since 1970.
//
// If a server still has a lease unchanged, it has lost no lease of the same age, so the cluster ends the missing ones. But all leases that
// the agent found when it first read the file seem to have the same age, because their time is guessed. So after each time that dnsmasq may
// have lost leases, such leases get another stamp, and then prove nothing.
func (k *leaseTable) upsert(l *lease, now int64) *ingestv1.Change {
	c := l.upsert(now)
	switch {
	case l.guessed && l.address.Is4():
		c.GetUpsert4().Stamp += k.losses
	case l.guessed:
		c.GetUpsert().Stamp += k.losses
	}
	return c
}

// merge is what is known of a lease that dnsmasq's file has, as n; h is what was known of its address.
func (k *leaseTable) merge(n, h lease, held bool, asked, written time.Time) lease {
	if o, ok := k.over[n.address]; !held && ok && o.lease.sameClient(&n) {
		if n.locate(&o.lease); n.expires != 0 && n.expires == o.lease.expires {
			h, held = o.lease, true
		}
	}
	switch {
	case !held || !h.sameClient(&n):
		n.granted(written.Unix())
		n.guessed = !k.read
	case h.expires == n.expires:
		n.transaction, n.valid, n.guessed = h.transaction, h.valid, h.guessed
		n.locate(&h)
	default:
		n.locate(&h)
		n.granted(written.Unix())
		n.guessed = !k.read
		as := n.expires - int64(h.valid) // when it was given if it is as long as before
		off := n.transaction - as
		if !h.guessed && h.expires != 0 && n.expires != 0 && off >= 0 && (off <= 2 || !k.read && !n.endsBefore(&h)) {
			n.granted(as)
			n.guessed = false
		}
	}
	g, ok := k.hints[n.address]
	switch {
	case !ok:
	case !g.event.lease.sameClient(&n):
		if g.received.Before(asked) {
			delete(k.hints, n.address) // the file knows of a later client
		}
	default:
		if g.event.lease.expires == n.expires {
			n.learn(g.event)
		} else if g.event.locates() {
			n.locate(&g.event.lease)
		}
		delete(k.hints, n.address)
	}
	return n
}

// set notes what is known of a lease of dnsmasq, in the memory too.
func (k *leaseTable) set(l lease) {
	k.held[l.address] = l
	k.note(l)
}

func (k *leaseTable) note(l lease) { k.write(entryOf(&l)) }

// write writes to the memory of dnsmasq's leases, Config.State, if there is one.
func (k *leaseTable) write(e entry) {
	if k.memory != nil {
		k.failed(k.memory.note(e, k.held))
	}
}
