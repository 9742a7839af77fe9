package upstream

import (
	"errors"
	"hash/maphash"
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// These constants are the tolerances, in seconds, for comparing the times in two reports of one transaction. The times can differ because they are rounded
// to seconds. Two transactions that are this close cannot be distinguished.
const (
	baseJitter    = 1 // if the message has a base time
	arrivalJitter = 2 // if times count from the arrival of the message
)

// errFull means that the server has more bindings than Config.MaxBindings.
var errFull = errors.New("the server has more bindings than the limit")

// bindingKey identifies a binding: an address or a delegated prefix.
type bindingKey struct {
	address   [16]byte
	bits      uint8
	delegated bool
}

func keyOf(p netip.Prefix, delegated bool) bindingKey {
	return bindingKey{p.Addr().As16(), uint8(p.Bits()), delegated}
}

func (p bindingKey) prefix() netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16(p.address), int(p.bits))
}

// lease has the times of a binding, in seconds. last counts from 1970, on the server's clock if the server sends base times.
type lease struct {
	last      int64 // the client's last transaction
	valid     uint32
	preferred uint32 // 0 if the preferred lifetime was already over when the binding was reported
}

// ends returns when the valid lifetime is over.
func (l lease) ends() int64 { return l.end(l.valid) }

func (l lease) end(lifetime uint32) int64 {
	if lifetime == binding.Infinity {
		return math.MaxInt64
	}
	return l.last + int64(lifetime)
}

// sameEnds reports whether l and the newer report news have the same end times, for both the valid and the preferred lifetime. now is the time of the
// newer report, in seconds.
func (l lease) sameEnds(news lease, now, jitter int64) bool {
	if !withinJitter(l.ends(), news.ends(), jitter) {
		return false
	}
	if news.preferred == 0 {
		return l.preferred == 0 || l.end(l.preferred) <= now+jitter
	}
	return l.preferred != 0 && withinJitter(l.end(l.preferred), news.end(news.preferred), jitter)
}

// revived reports whether news is the same transaction as l, but with a later end of the preferred lifetime. Some servers (Kea) report the
// full preferred lifetime again after it is over.
func (l lease) revived(news lease, jitter int64) bool {
	if news.preferred == 0 || news.preferred == binding.Infinity || !withinJitter(l.last, news.last, jitter) || !withinJitter(l.ends(), news.ends(), jitter) {
		return false
	}
	return l.preferred == 0 || news.end(news.preferred) > l.end(l.preferred)+jitter
}

func withinJitter(a, b, jitter int64) bool { return a <= b && b-a <= jitter || a > b && a-b <= jitter }

// entry is the last known state of a binding.
type entry struct {
	lease
	holders   uint64 // one bit for each query whose subscription has the binding; unused without subscriptions
	client    uint64 // a hash of the DUID
	relay     uint64 // a hash of the relay chain
	resync    uint32 // number of the last resync that had the binding
	run       uint32 // number of the connection or bulk answer that first reported this transaction (see table.released); 0 if unknown
	link      int16  // index of the binding's link in Config.Links, or noLink
	lastQuery int16  // index of the query that last reported the binding
}

// table has every binding that was sent and has not ended. Repeated reports of a binding may come from different queries, with differently rounded times.
// The source then sends the times from the table, so that an unchanged binding also looks unchanged to the cluster.
type table struct {
	limit   int
	seed    maphash.Seed
	entries map[bindingKey]entry
}

func newTable(limit int) *table {
	return &table{limit: limit, seed: maphash.MakeSeed(), entries: map[bindingKey]entry{}}
}

func (t *table) client(duid []byte) uint64 { return maphash.Bytes(t.seed, duid) }

// relay returns a hash of a client's relay chain, or 0 if the server has reported none.
func (t *table) relay(c *requestor.Client) uint64 {
	if !c.HasRelay {
		return 0
	}
	var h maphash.Hash
	h.SetSeed(t.seed)
	maphash.WriteComparable(&h, c.Relay.Peer)
	for _, l := range c.Relay.Levels {
		maphash.WriteComparable(&h, [2]netip.Addr{l.Link, l.Peer})
		maphash.WriteComparable(&h, [2]int{int(l.HopCount), len(l.Options)})
		for _, o := range l.Options {
			maphash.WriteComparable(&h, [2]int{int(o.Code), len(o.Data)})
			_, _ = h.Write(o.Data) // writing to a maphash never fails
		}
	}
	return h.Sum64()
}

// put stores a binding. It returns errFull if the table has no room for it.
func (t *table) put(p bindingKey, e entry) error {
	if _, known := t.entries[p]; !known && len(t.entries) >= t.limit {
		return errFull
	}
	t.entries[p] = e
	return nil
}

// expire removes the bindings that expired before the given time, which is in seconds on the server's clock. The cluster ends these bindings by itself.
func (t *table) expire(by int64) {
	for p, e := range t.entries {
		if e.ends() < by {
			delete(t.entries, p)
		}
	}
}

// sweep removes the bindings that the given resync did not have.
func (t *table) sweep(resync uint32) {
	for p, e := range t.entries {
		if e.resync != resync {
			delete(t.entries, p)
		}
	}
}
