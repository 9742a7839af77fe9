package dnsmasq

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/loss"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// pendingEvent is an event that the lease file does not confirm yet.
type pendingEvent struct {
	event    event
	received time.Time
}

// missingLease is a lease that has disappeared from the file. If the lease comes back, it keeps its relay data: the client has probably not
// moved.
type missingLease struct {
	lease   lease
	noticed time.Time
	kept    bool // whether the cluster keeps the lease, because dnsmasq may have lost it; dnsmasq's script may still report its end
}

// missingLeaseTimeout is how long a pendingEvent waits for the file, and how long a missingLease is remembered. It is longer than the minute
// after which dnsmasq retries a failed write of its file.
const missingLeaseTimeout = 90 * time.Second

// leaseTable combines the leases of the last accepted file with the events of dnsmasq's script.
type leaseTable struct {
	leases          map[netip.Addr]lease
	pending         map[netip.Addr]pendingEvent
	pendingEnds     map[netip.Addr]pendingEvent // leases whose end dnsmasq's script has reported, but the file does not show yet
	missing         map[netip.Addr]missingLease // leases that have recently disappeared from the file
	lacked          map[netip.Addr]bool         // addresses that the last accepted file lacked, if that file may have been incomplete
	journal         *journal                    // the state file; nil if there is none
	fileWasRead     bool                        // whether a lease file was applied
	writers         writers                     // tracks which program writes the lease file
	server          string                      // dnsmasq's own DUID, as written in the lease file; empty if unknown
	doubt           bool                        // whether applyFile has seen a sign of lost leases since the last complete file
	order           []netip.Addr                // the addresses in the order of the last complete file; nil if unknown
	damage          int                         // number of lines in the last applied file in which not even the address can be read
	loss            loss.Record
	lastResync      int64       // when the last resync began, in seconds since 1970; 0: never
	scriptWorks     bool        // whether dnsmasq's script reports events; if so, only an event ends a lease, not its absence from the file
	lastEvent       time.Time   // when the script last reported an event
	unreportedSince time.Time   // when the file first had a new lease that the script has not reported; zero: none
	losses          uint32      // how often dnsmasq may have forgotten leases
	reportJournal   func(error) // called with the result of each write to the journal
}

func newLeaseTable(reportJournal func(error)) *leaseTable {
	return &leaseTable{leases: map[netip.Addr]lease{}, pending: map[netip.Addr]pendingEvent{}, pendingEnds: map[netip.Addr]pendingEvent{},
		missing: map[netip.Addr]missingLease{}, reportJournal: reportJournal}
}

// applyEvent applies an event of dnsmasq's script. If the file already has the lease and the event adds data, changed is the updated lease. If
// the file lacks the lease, the event is kept until the file has it. If the event ends a lease that the file lacks but the cluster keeps,
// ended is that lease.
func (k *leaseTable) applyEvent(e event, received time.Time) (changed, ended *lease) {
	k.lastEvent, k.unreportedSince = received, time.Time{}
	a := e.lease.address
	h, ok := k.leases[a]
	if !e.gone {
		delete(k.pendingEnds, a) // a client has got the address again
	}
	if g, ok := k.pending[a]; ok && g.event.lease.sameClient(&e.lease) && g.event.hasRelayData() && !e.added && !e.gone {
		if !e.hasRelayData() {
			e.lease.copyScriptData(&g.event.lease) // of an event that the file has not confirmed
		}
		e.added = g.event.added
	}
	switch {
	case e.gone:
		if g, ok := k.pending[a]; ok && g.event.lease.sameClient(&e.lease) {
			delete(k.pending, a)
		}
		if ok && e.ends(&h) {
			k.pendingEnds[a] = pendingEvent{e, received}
		}
		if o := k.missing[a]; !ok && o.kept && e.ends(&o.lease) {
			delete(k.missing, a)
			return nil, &o.lease
		}
		return nil, nil
	case ok && h.sameClient(&e.lease) && h.expires == e.lease.expires:
		n := h
		n.applyEvent(e)
		if n == h {
			return nil, nil
		}
		k.set(n)
		return &n, nil
	}
	k.pending[a] = pendingEvent{e, received}
	if e.added {
		k.writeLease(e.grantedLease(received))
	}
	return nil, nil
}

// released reports whether dnsmasq's script has reported the end of the lease h.
func (k *leaseTable) released(h *lease) bool {
	g, ok := k.pendingEnds[h.address]
	return ok && g.event.ends(h)
}

// grantedLease returns the event's lease, with its grant time and lifetime.
func (e *event) grantedLease(received time.Time) lease {
	l := e.lease
	at := received.Unix()
	if e.remaining > 0 && l.expires != 0 {
		at = l.expires - e.remaining
	}
	l.setGrantTime(at)
	return l
}

// applyEvent adds the data of an event with the same client and expiry. The event's remaining time was measured when the script ran, which is
// at or after the grant. So the longer of the two lifetimes is the more accurate one.
func (l *lease) applyEvent(e event) {
	if e.hasRelayData() {
		l.copyScriptData(&e.lease)
	}
	l.guessed = l.guessed && !e.added
	if l.expires != 0 && e.remaining > int64(l.valid) {
		l.setGrantTime(l.expires - e.remaining)
	}
}

// differences are the changes that a lease file or an event causes.
type differences struct {
	changed        []lease
	ended          []lease
	unreported     []lease // new leases that wait for their event; they are not in changed
	endTimeUnknown bool    // whether the end times of the leases in the field ended are unknown
	mayHaveLost    bool    // whether dnsmasq may have lost leases or renewals; lost leases are not in ended
}

// fillMissingDUIDs gives each lease without a DUID the client that had the address before. If there is no such client, the line is refused.
func (k *leaseTable) fillMissingDUIDs(s *parsedFile) {
	for a, problem := range s.unnamed {
		l, h := s.leases[a], k.leases[a]
		if h.duid == "" {
			h = k.missing[a].lease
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

// applyFile updates the table from a lease file, and returns the changes. asked is when the file was read, and written is its modification time. whole is
// false if the file may be incomplete. In that case a missing lease ends only if the previous file lacked the lease too.
func (k *leaseTable) applyFile(s *parsedFile, whole bool, asked, written time.Time) differences {
	var d differences
	k.fillMissingDUIDs(s)
	begun := k.server != "" && s.server != k.server // a new DUID means a start without the old leases, because one file holds both
	k.doubt = k.doubt || begun || s.replaced && k.missingAtEdges(s) > 0 || s.damage > k.damage
	forgot, newest := k.mayHaveLostLeases(s, asked.Unix()) || s.replaced4, k.newestUnchanged(s)
	d.mayHaveLost = s.replaced4
	if k.server = s.server; k.journal != nil {
		k.journal.server = serverFacts{s.server, k.writers.keptOpen}
	}
	maps.DeleteFunc(k.missing, func(_ netip.Addr, o missingLease) bool {
		return asked.Sub(o.noticed) > missingLeaseTimeout && !(o.kept && o.lease.activeAt(asked.Unix()))
	})
	for _, a := range slices.SortedFunc(maps.Keys(s.leases), netip.Addr.Compare) {
		h, held := k.leases[a]
		if begun && h.expires == 0 {
			h.expires = -1 // forces a new grant time: nothing else shows that an infinite lease was granted again
		}
		n := s.leases[a]
		waits := !(held && h.sameClient(&n)) && k.awaitsEvent(&n) // before merge, which removes the pending event
		n = k.merge(n, h, held, asked, written)
		known := h
		if o := k.missing[a]; !held && o.kept {
			known = o.lease
		}
		if (n.endsBefore(&known) || held && k.displaces(&n, &h, asked.Unix())) && newest <= known.transaction {
			n.dateBefore(&known)
			d.mayHaveLost = true
		}
		if !held && k.lastEvent.Before(written.Add(-time.Second)) && k.unreportedSince.IsZero() {
			k.unreportedSince = asked
		}
		switch {
		case waits:
			k.set(n)
			d.unreported = append(d.unreported, n)
		case !held || n != h:
			k.set(n)
			d.changed = append(d.changed, n)
		}
	}
	if !k.unreportedSince.IsZero() && asked.Sub(k.unreportedSince) > missingLeaseTimeout {
		k.scriptWorks = false
	}
	lacked := k.removeAbsent(s, whole, forgot, asked, &d)
	maps.DeleteFunc(k.pending, func(_ netip.Addr, g pendingEvent) bool {
		return !g.event.lease.activeAt(written.Unix()) || asked.Sub(g.received) > missingLeaseTimeout
	})
	maps.DeleteFunc(k.pendingEnds, func(a netip.Addr, g pendingEvent) bool {
		// dnsmasq writes its file before it runs the script: if a file read after the event has the lease, the client got it again.
		_, held := k.leases[a]
		_, there := s.leases[a]
		return !held || there && g.received.Before(asked)
	})
	k.fileWasRead, k.lacked, k.doubt, k.damage = true, lacked, k.doubt && !whole, s.damage
	if whole {
		k.order = s.order
	}
	if d.mayHaveLost {
		k.loss.Note(loss.Replaced, "the lease file may be older, cut or new")
		k.losses++
	}
	return d
}

// removeAbsent removes the leases that the file s lacks, and adds their ends to d. If s may be incomplete (whole is false), a lease must be
// lacking twice; the result has those that are lacking for the first time. forgot says that dnsmasq may have lost leases.
func (k *leaseTable) removeAbsent(s *parsedFile, whole, forgot bool, asked time.Time, d *differences) map[netip.Addr]bool {
	lacked := map[netip.Addr]bool{}
	for _, a := range slices.SortedFunc(maps.Keys(k.leases), netip.Addr.Compare) {
		if _, there := s.leases[a]; there || s.refused[a] {
			continue
		}
		if !whole && !k.lacked[a] {
			lacked[a] = true
			continue
		}
		h := k.leases[a]
		kept := (forgot || k.scriptWorks) && !k.released(&h)
		switch {
		case !kept:
			d.ended = append(d.ended, h)
		case forgot:
			d.mayHaveLost = true
		default: // if the lease has ended, the script reports it. Until then a resync without the lease must not end it
			k.loss.Note(loss.Replaced, "the lease file lacks a lease whose end the script has not reported")
		}
		k.missing[a] = missingLease{h, asked, kept}
		delete(k.leases, a)
		k.write(entry{Address: a, Gone: true})
	}
	return lacked
}

// upsert returns the change that sends the lease l. now is in milliseconds since 1970.
//
// The cluster uses an unchanged lease as proof that the server has lost no lease of the same age, and ends the missing leases of that age. This proof is
// wrong for leases with a guessed time: all leases from the agent's first read of the file seem to have the same age. So upsert gives these leases a new
// stamp after each possible loss. The cluster then does not see them as unchanged.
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

// merge returns the lease n from the file, with the times and relay data that the file lacks. This data comes from events, and from h, the previous lease
// of the address. held is false if the address had no previous lease.
func (k *leaseTable) merge(n, h lease, held bool, asked, written time.Time) lease {
	if o, ok := k.missing[n.address]; !held && ok && o.lease.sameClient(&n) {
		if n.copyScriptData(&o.lease); n.expires != 0 && n.expires == o.lease.expires {
			h, held = o.lease, true
		}
	}
	switch {
	case !held || !h.sameClient(&n):
		n.setGrantTime(written.Unix())
		n.guessed = !k.fileWasRead
	case h.expires == n.expires:
		n.transaction, n.valid, n.guessed = h.transaction, h.valid, h.guessed
		n.copyScriptData(&h)
	default:
		n.copyScriptData(&h)
		n.setGrantTime(written.Unix())
		n.guessed = !k.fileWasRead
		as := n.expires - int64(h.valid) // the grant time if the lifetime is unchanged
		off := n.transaction - as
		lifetimeKnown := !h.guessed && h.expires != 0 && n.expires != 0
		renewedWhileStopped := !k.fileWasRead && !n.endsBefore(&h)
		if lifetimeKnown && off >= 0 && (off <= 2 || renewedWhileStopped) {
			n.setGrantTime(as)
			n.guessed = false
		}
	}
	g, ok := k.pending[n.address]
	switch {
	case !ok:
	case !g.event.lease.sameClient(&n):
		if g.received.Before(asked) {
			delete(k.pending, n.address) // the file knows of a later client
		}
	default:
		if g.event.lease.expires == n.expires {
			n.applyEvent(g.event)
		} else if g.event.hasRelayData() {
			n.copyScriptData(&g.event.lease)
		}
		delete(k.pending, n.address)
	}
	return n
}

// set stores a lease in the table and in the journal.
func (k *leaseTable) set(l lease) {
	k.leases[l.address] = l
	k.writeLease(l)
}

func (k *leaseTable) writeLease(l lease) { k.write(entryOf(&l)) }

// write appends e to the journal (Config.State), if there is one.
func (k *leaseTable) write(e entry) {
	if k.journal != nil {
		k.reportJournal(k.journal.add(e, k.leases))
	}
}
