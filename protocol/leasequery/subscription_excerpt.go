package leasequery

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	wholeClient = 64      // entries that a client may have to be always read whole
	fewEntries  = 64      // an excerpt with fewer is followed by one for a longer time,
	manyEntries = 256     // and one with more by one for a shorter time
	firstAhead  = 60_000  // milliseconds that an excerpt is for at first
	mostAhead   = 1 << 40 // milliseconds
)

// excerpt is the part of a client with thousands of ends that a subscription needs for its next changes. If each change read the whole
// client again, the work would grow with the square of the changes. The excerpt stays in use in later views: what has happened to the
// client since is added.
//
// It has the bindings in force, and the ends in the range of changes. Of the other ends it keeps three for each relay chain: the first in
// the client's order, the newest, and the one after the range from which an answer would take its relay chain. With these, every question
// about all ends gets the same answer as from the whole client, except after the last end that matches the query (see needsRest).
type excerpt struct {
	binding.Client        // with copies of the octets
	place          uint64 // of the client's changes; 0 without a client
	alone          bool   // whether no other client has this place
	size           int    // how many entries the client had when it was read whole
	as             uint64 // the newest change in the newest view that was looked at; 0 if the client is to be read whole
	current        bool   // whether that is the present view
	during         changes
	ahead          binding.Time // how long the range is
	added          int          // entries since the excerpt was made
	octets         []byte
	chains         map[string]int // indexes in samples; used while an excerpt is made
	samples        []sample
}

// sample is the changes of the ends behind one relay chain that stand for the others.
type sample struct {
	first, newest uint64
	late          *binding.Entry // in the client that was read
}

// read reads the client of the change s.mark, whole or as an excerpt, and returns how many entries it has. ok is false when the change is no
// longer there.
func (s *Subscription) read() (size int, whole, ok bool) {
	c, x := &s.answer.current.client, &s.excerpt
	if v, tracks := s.view.(binding.Tracker); tracks && x.place == s.mark.Place && x.place != 0 {
		s.renew(v)
		if slices.ContainsFunc(x.Entries, func(e binding.Entry) bool { return e.Change == s.mark.Change }) {
			c.Link, c.DUID, c.Entries = x.Link, x.DUID, append(c.Entries[:0], x.Entries...)
			return x.size, false, true
		}
		if x.alone {
			return 0, false, false
		}
	}
	if !s.view.At(s.mark, c) {
		return 0, false, false
	}
	if len(c.Entries) > s.whole {
		x.place, x.as, x.DUID = s.mark.Place, 0, slices.Clone(c.DUID)
	}
	return len(c.Entries), true, true
}

// renew makes the excerpt one of the present view, for the change s.mark.
func (s *Subscription) renew(v binding.Tracker) {
	x, c := &s.excerpt, &s.answer.current.client
	serves := x.as != 0 && x.during.has(s.mark.Change) && x.during.has(s.endsTo())
	if serves && x.added > 4*s.whole { // an excerpt of the excerpt, without the ends of before
		c.Link, c.Entries = x.Link, append(c.Entries[:0], x.Entries...)
		x.octets, x.added, x.during.from = nil, 0, s.mark.Change
		x.take(&s.answer, c)
	}
	if serves && (x.current || x.update(v, c)) {
		x.current = true
		return
	}
	c.DUID = x.DUID
	x.alone = v.Since(binding.Mark{Place: x.place}, c)
	x.size, x.added, x.as, x.current = len(c.Entries), 0, v.Change(), true
	x.during = changes{s.mark.Change, max(s.endsTo(), endOfSecond(binding.ChangeTime(s.mark.Change)+x.ahead))}
	if x.during.to >= x.as {
		x.during.to = allChanges.to // all that is still to come is added
	}
	x.take(&s.answer, c)
	switch {
	case len(x.Entries) < fewEntries:
		x.ahead = min(max(2*x.ahead, firstAhead), mostAhead)
	case len(x.Entries) > manyEntries:
		x.ahead /= 2
	}
}

// take makes the excerpt of a client that was read whole.
func (x *excerpt) take(a *Answer, c *binding.Client) {
	if x.chains == nil {
		x.chains = map[string]int{}
	}
	clear(x.chains)
	x.samples, x.octets, x.Link, x.Entries = x.samples[:0], x.octets[:0], c.Link, x.Entries[:0]
	n := 0
	for i := range c.Entries {
		e := &c.Entries[i]
		if e.State == binding.Active {
			continue
		}
		n = x.sampleOf(c, i, n)
		p := &x.samples[n]
		if p.first == 0 {
			p.first = e.Change
		}
		if p.newest = max(p.newest, e.Change); e.Change > x.during.to {
			p.late = tells(p.late, e)
		}
	}
	var before *binding.Entry // the last one in the excerpt
	for i := range c.Entries {
		e := &c.Entries[i]
		if e.State != binding.Active {
			n = x.sampleOf(c, i, n)
			p := &x.samples[n]
			stands := e.Change == p.first || e.Change == p.newest || e == p.late
			if !stands && !x.during.has(e.Change) && !(a.around.IsValid() && e.Prefix.Contains(a.around)) {
				continue
			}
		}
		x.Entries = append(x.Entries, x.copy(e, before))
		before = e
	}
	clear(x.samples) // they point to what will be overwritten
}

// sampleOf returns the index of the sample for the i-th entry of the client; last is that of an entry before it.
func (x *excerpt) sampleOf(c *binding.Client, i, last int) int {
	e := &c.Entries[i]
	if i > 0 && c.Entries[i-1].State != binding.Active && shareChain(&c.Entries[i-1], e) {
		return last
	}
	n, known := x.chains[string(e.Chain)]
	if !known {
		n = len(x.samples)
		x.chains[string(e.Chain)], x.samples = n, append(x.samples, sample{})
	}
	return n
}

// copy returns an entry with its own octets. before is the entry of the same view that was copied last, or nil.
func (x *excerpt) copy(e, before *binding.Entry) binding.Entry {
	own := *e
	if before != nil && shareChain(before, e) {
		own.Chain = x.Entries[len(x.Entries)-1].Chain
	} else {
		own.Chain = x.own(e.Chain)
	}
	own.Options = x.own(e.Options)
	return own
}

func (x *excerpt) own(b []byte) []byte {
	n := len(x.octets)
	x.octets = append(x.octets, b...)
	return x.octets[n:len(x.octets):len(x.octets)]
}

// update adds what has happened to the client since the view that the excerpt is from. It returns false when the client must be read whole.
func (x *excerpt) update(v binding.Tracker, news *binding.Client) bool {
	if v.Change() == x.as {
		return x.kept(v)
	}
	if v.Change() < x.as || v.HistoryAfter() > x.as {
		return false
	}
	news.DUID = x.DUID
	if !v.Since(binding.Mark{Place: x.place, Change: x.as}, news) {
		x.alone = false
	}
	if len(news.Entries) > fewEntries {
		return false
	}
	x.added += len(news.Entries)
	for i := range news.Entries {
		n := &news.Entries[i]
		if n.Change > x.during.to {
			return false
		}
		for j := len(x.Entries) - 1; j >= 0; j-- {
			switch e := &x.Entries[j]; {
			case e.Change > x.as || !sameKey(e, n):
			case e.State == binding.Active: // it has changed, or ended
				x.Entries = slices.Delete(x.Entries, j, j+1)
			case string(e.Chain) == string(n.Chain): // this end is no longer kept; it may have stood for others
				return false
			}
		}
		at, _ := slices.BinarySearchFunc(x.Entries, n, func(e binding.Entry, n *binding.Entry) int { return inClient(&e, n) })
		x.Entries = slices.Insert(x.Entries, at, x.copy(n, nil))
	}
	x.as = v.Change()
	return x.kept(v)
}

// kept reports whether all ends of the excerpt are still kept.
func (x *excerpt) kept(v binding.Tracker) bool {
	for i := range x.Entries {
		if e := &x.Entries[i]; e.State != binding.Active && e.Change <= v.HistoryAfter() && !v.Keeps(x.place, &x.Client, e) {
			return false
		}
	}
	return true
}

// inClient compares two entries of a client in its order.
func inClient(x, y *binding.Entry) int {
	k := keyed{x.Kind, x.Prefix}
	if c := k.compare(y); c != 0 || x.State == binding.Active && y.State == binding.Active {
		return c
	}
	switch {
	case x.State == binding.Active:
		return -1
	case y.State == binding.Active:
		return 1
	}
	return cmp.Compare(x.Change, y.Change)
}

// needsRest reports whether the message depends on more than the excerpt: after the last end that matches the query, all other ends are sent.
func (s *Subscription) needsRest() bool {
	a, p := &s.answer, &s.answer.current
	if !p.exit {
		return false
	}
	for i := range p.entries {
		if e := &p.entries[i]; e.State != binding.Active && e.Change > s.endsTo() && a.matches(e) && a.wasSelected(e) {
			return false
		}
	}
	return true
}
