package leasequery

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	wholeClient = 64      // a client with at most this many entries needs no excerpt
	fewEntries  = 64      // if an excerpt has fewer entries than this, the next excerpt covers a longer time
	manyEntries = 256     // if an excerpt has more entries than this, the next excerpt covers a shorter time
	firstAhead  = 60_000  // the value of excerpt.ahead after its first increase, in milliseconds
	mostAhead   = 1 << 40 // the maximum value of excerpt.ahead, in milliseconds
)

// excerpt is a shortened copy of a client that has thousands of ended bindings. Without an excerpt, a subscription would read the whole client for
// each change of the client. The excerpt is reused in later views, and the client's new entries are added to it.
//
// An excerpt contains the bindings in force, and all ended bindings in one range of changes. Of the other ended bindings, it contains only a sample
// for each relay chain. The excerpt gives the same report as the whole client. needsWholeClient describes the only exception.
type excerpt struct {
	wholeUpTo int        // a client with at most this many entries is read whole
	address   netip.Addr // the address of a subscription by address; all ended bindings that contain the address are kept

	binding.Client              // the copied client; its relay chains and options point into the field octets
	place          uint64       // Mark.Place of the client's changes; 0 without a client
	ownsPlace      bool         // whether no other client has this place
	size           int          // how many entries the client had when it was read whole
	asOf           uint64       // the change up to which the excerpt is up to date; 0 if the excerpt must be rebuilt
	isCurrent      bool         // whether the excerpt has been updated for the current view
	during         changes      // the excerpt contains all ended bindings in this range
	ahead          binding.Time // how much time the range of the next excerpt will cover
	added          int          // how many entries were added since the excerpt was built
	octets         []byte
	chains         map[string]int // maps a relay chain to its index in samples; used while an excerpt is built
	samples        []sample
}

// sample identifies up to three ended bindings that an excerpt keeps for one relay chain. They represent all ended bindings of that chain that are
// outside the excerpt's range of changes.
type sample struct {
	first  uint64         // the change number of the first ended binding in the client's entries
	newest uint64         // the highest change number of the ended bindings
	late   *binding.Entry // among the ended bindings after the range, the binding with the newest transaction
}

// read reads the client of the change m into c. isWhole says whether c is the whole client or only an excerpt. size is the number of entries of the
// whole client, or 0 if the view no longer contains the change.
func (x *excerpt) read(view binding.History, m binding.Mark, c *binding.Client) (size int, isWhole bool) {
	if x.place == m.Place && x.place != 0 {
		x.prepare(view, m, c)
		if findChange(x.Entries, m.Change) != nil {
			*c = binding.Client{Link: x.Link, DUID: x.DUID, Entries: append(c.Entries[:0], x.Entries...)}
			return max(x.size, 1), false
		}
		if x.ownsPlace {
			return 0, false
		}
	}
	if !view.At(m, c) {
		return 0, false
	}
	if len(c.Entries) > x.wholeUpTo {
		x.place, x.asOf = m.Place, 0
		x.DUID = slices.Clone(c.DUID)
	}
	return len(c.Entries), true
}

// prepare makes the excerpt usable for the change m in the view v. It updates the existing excerpt if possible, and otherwise builds a new excerpt.
// It uses c as scratch memory.
func (x *excerpt) prepare(v binding.History, m binding.Mark, c *binding.Client) {
	covers := x.asOf != 0 && x.during.has(m.Change) && x.during.has(lastEndWith(m))
	if covers && x.added > 4*x.wholeUpTo { // drop the ends that have been sent
		c.Link, c.Entries = x.Link, append(c.Entries[:0], x.Entries...)
		x.octets, x.during.from = nil, m.Change
		x.take(c)
	}
	isUsable := covers && (x.isCurrent || x.update(v, c))
	x.isCurrent = true
	if isUsable {
		return
	}
	c.DUID = x.DUID
	x.ownsPlace = v.Since(binding.Mark{Place: x.place}, c)
	x.size, x.asOf = len(c.Entries), v.Change()
	x.during = changes{m.Change, max(lastEndWith(m), endOfSecond(binding.ChangeTime(m.Change)+x.ahead))}
	if x.during.to >= x.asOf {
		x.during.to = allChanges.to // all that is still to come is added
	}
	x.take(c)
	switch {
	case len(x.Entries) < fewEntries:
		x.ahead = min(max(2*x.ahead, firstAhead), mostAhead)
	case len(x.Entries) > manyEntries:
		x.ahead /= 2
	}
}

// take builds the excerpt from the entries of c. c is either the whole client, or a copy of the previous excerpt.
func (x *excerpt) take(c *binding.Client) {
	if x.chains == nil {
		x.chains = map[string]int{}
	}
	clear(x.chains)
	x.samples, x.octets = x.samples[:0], x.octets[:0]
	x.Link, x.Entries = c.Link, x.Entries[:0]
	x.added = 0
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
			p.late = pickNewer(p.late, e)
		}
	}
	var before *binding.Entry // the last one in the excerpt
	for i := range c.Entries {
		e := &c.Entries[i]
		if e.State != binding.Active {
			n = x.sampleOf(c, i, n)
			p := &x.samples[n]
			stands := e.Change == p.first || e.Change == p.newest || e == p.late
			if !stands && !x.during.has(e.Change) && !e.Prefix.Contains(x.address) {
				continue
			}
		}
		x.Entries = append(x.Entries, x.copyEntry(e, before))
		before = e
	}
	clear(x.samples) // they point to what will be overwritten
}

// sampleOf returns the index in x.samples for the relay chain of the ended binding c.Entries[i]. It adds a sample if the chain is new. last is the
// result of the previous call. It saves a map lookup, because consecutive entries usually have the same chain.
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

// copyEntry returns a copy of e that does not point into the view. The argument before is the entry that was copied last, or nil. If both entries
// share a relay chain, their copies also share a chain.
func (x *excerpt) copyEntry(e, before *binding.Entry) binding.Entry {
	own := *e
	if before != nil && shareChain(before, e) {
		own.Chain = x.Entries[len(x.Entries)-1].Chain
	} else {
		own.Chain = x.copyOctets(e.Chain)
	}
	own.Options = x.copyOctets(e.Options)
	return own
}

func (x *excerpt) copyOctets(b []byte) []byte {
	n := len(x.octets)
	x.octets = append(x.octets, b...)
	return x.octets[n:len(x.octets):len(x.octets)]
}

// update applies the client's new changes in the view v to the excerpt. It returns false if this is not possible. The caller must then read the
// whole client. news is scratch memory.
func (x *excerpt) update(v binding.History, news *binding.Client) bool {
	if v.Change() == x.asOf {
		return x.isStillStored(v)
	}
	if v.Change() < x.asOf || v.HistoryAfter() > x.asOf {
		return false
	}
	news.DUID = x.DUID
	if !v.Since(binding.Mark{Place: x.place, Change: x.asOf}, news) {
		x.ownsPlace = false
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
			case e.Change > x.asOf || !haveSameKey(e, n):
			case e.State == binding.Active: // it has changed, or ended
				x.Entries = slices.Delete(x.Entries, j, j+1)
			case string(e.Chain) == string(n.Chain): // this end is no longer kept; it may have stood for others
				return false
			}
		}
		at, _ := slices.BinarySearchFunc(x.Entries, n, func(e binding.Entry, n *binding.Entry) int { return compareEntries(&e, n) })
		x.Entries = slices.Insert(x.Entries, at, x.copyEntry(n, nil))
	}
	x.asOf = v.Change()
	return x.isStillStored(v)
}

// isStillStored reports whether the view still contains all ended bindings of the excerpt. The check is needed because the store deletes old ended
// bindings.
func (x *excerpt) isStillStored(v binding.History) bool {
	for i := range x.Entries {
		if e := &x.Entries[i]; e.State != binding.Active && e.Change <= v.HistoryAfter() && !v.Keeps(x.place, &x.Client, e) {
			return false
		}
	}
	return true
}

// compareEntries defines the order of a client's entries. Entries are ordered by their sortKey. If the keys are equal, the active binding comes
// first. The ended bindings follow, oldest first.
func compareEntries(x, y *binding.Entry) int {
	k := sortKey{x.Kind, x.Prefix}
	if c := k.compare(y); c != 0 || (!isEnd(x) && !isEnd(y)) {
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
