package requestor

import (
	"cmp"
	"errors"
	"hash/maphash"
	"math"
	"net/netip"
	"slices"
	"sync"
)

// Forever is the value of Holding.ValidUntil or Holding.PreferredUntil for an infinite lifetime.
const Forever = math.MaxInt64

// infinite is the lifetime of a binding that never ends (RFC 8415 7.7).
const infinite = math.MaxUint32

// ErrTableFull is returned when a server reports more bindings than a Replica may hold.
var ErrTableFull = errors.New("more bindings than the table may hold")

// Holding is one binding in a Replica. Times are seconds since 2000-01-01T00:00:00Z by the server's clock.
type Holding struct {
	Prefix          netip.Prefix // the delegated prefix, or the address as a /128
	Delegated       bool         // true for a delegated prefix, false for an address
	DUID            string       // the client's DUID as raw octets
	ValidUntil      int64        // end of the valid lifetime, or Forever
	PreferredUntil  int64        // end of the preferred lifetime, or Forever; 0 if that lifetime was already over when the binding was reported
	LastTransaction int64
}

// place identifies a binding in a Replica.
type place struct {
	address   [16]byte
	bits      uint8
	delegated bool
}

func placeOf(p netip.Prefix, delegated bool) place {
	return place{p.Addr().As16(), uint8(p.Bits()), delegated}
}

func (p place) prefix() netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16(p.address), int(p.bits))
}

func comparePlaces(a, b place) int {
	switch {
	case a.delegated != b.delegated && b.delegated:
		return -1
	case a.delegated != b.delegated:
		return 1
	}
	return cmp.Or(slices.Compare(a.address[:], b.address[:]), cmp.Compare(a.bits, b.bits))
}

// record is the last report of a binding.
type record struct {
	duid      string
	valid     int64
	preferred int64
	last      int64 // time of the last transaction
	base      uint32
	about     uint64 // a hash of the client's options and relay chain
	gap       uint32 // the value of Replica.gap when the binding was reported
	live      bool   // reported by the subscription rather than by a bulk query
	ended     bool   // the binding has ended; such a record is kept only while a gap is open
}

// Replica is a table of the bindings that a subscription has reported, with the newest data for each address and prefix. Watch keeps its
// own Replica up to date (ActiveQuery.Table). To keep a second Replica up to date, call its Apply method with every event from Watch. A
// Replica is safe for concurrent use.
type Replica struct {
	mu    sync.Mutex
	limit int
	words map[place]record
	seed  maphash.Seed
	base  baseTime
	gap   uint32           // how many times data was missing
	open  bool             // whether data is missing and not recovered yet
	late  map[place]record // ends reported in this gap for leases that the table had for another client before the gap
}

// NewReplica returns an empty Replica with the given maximum number of bindings. A limit of 0 means DefaultMaxBindings.
func NewReplica(limit int) *Replica {
	return &Replica{limit: orDefault(limit, DefaultMaxBindings), words: map[place]record{}, seed: maphash.MakeSeed()}
}

// Base returns the base time of the subscription's newest message. ok is false if no base time has been received.
func (r *Replica) Base() (base uint32, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.base.seconds, r.base.known
}

// Holdings returns all bindings that were not reported as ended: first the addresses, then the prefixes, both sorted. Even if its
// ValidUntil is in the past, a binding is included until the server reports that it has ended.
func (r *Replica) Holdings() []Holding {
	r.mu.Lock()
	defer r.mu.Unlock()
	places := make([]place, 0, len(r.words))
	for p, w := range r.words {
		if !w.ended {
			places = append(places, p)
		}
	}
	slices.SortFunc(places, comparePlaces)
	out := make([]Holding, len(places))
	for i, p := range places {
		w := r.words[p]
		out[i] = Holding{
			Prefix: p.prefix(), Delegated: p.delegated, DUID: w.duid,
			ValidUntil: w.valid, PreferredUntil: w.preferred, LastTransaction: w.last,
		}
	}
	return out
}

// Apply updates the table with an event from Watch. Call it for every event. It returns ErrTableFull if the table reaches its limit. The
// event may then be applied only in part: bindings that Apply has already stored stay in the table.
func (r *Replica) Apply(e *Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.HasBaseTime && !e.Recovered && e.Kind != EventTerminated { // a message of the subscription
		r.base = baseTime{e.BaseTime, true}
	}
	if e.Client == nil {
		return nil
	}
	return r.applyMessage(e.Client)
}

// applyMessage updates the table from a message of the subscription.
func (r *Replica) applyMessage(c *Client) error {
	base, about := r.baseOf(c), c.detailsHash(r.seed)
	for p, w := range c.records(base) {
		w.gap, w.live, w.about = r.gap, true, about
		old, known := r.words[p]
		switch {
		case w.ended && known && !old.ended && old.duid != w.duid:
			// The end came late: another client has the binding by now. But data from before the gap may be wrong, and an older bulk answer must not
			// bring back the lease that has ended.
			if r.open && old.gap != r.gap {
				r.late[p] = w
			}
		case w.ended && !r.open:
			delete(r.words, p)
		default: // an end is kept while a gap is open, so that an older bulk answer cannot bring the binding back
			delete(r.late, p)
			if err := r.put(p, w, known, old.duid); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Replica) put(p place, w record, known bool, duid string) error {
	if !known && len(r.words) >= r.limit {
		return ErrTableFull
	}
	if known && duid == w.duid {
		w.duid = duid // share the string's memory
	}
	r.words[p] = w
	return nil
}

// baseOf returns the base time from which the client's lifetimes count.
func (r *Replica) baseOf(c *Client) uint32 {
	if c.HasBaseTime {
		return c.BaseTime
	}
	return r.base.seconds
}
