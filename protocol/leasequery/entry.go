package leasequery

import (
	"bytes"
	"cmp"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// isEnd reports whether an entry is the record of a binding that has ended.
func isEnd(e *binding.Entry) bool { return e.State != binding.Active }

// hasRunOut reports whether the valid lifetime of a binding has expired at the given time.
func hasRunOut(e *binding.Entry, at binding.Time) bool {
	return binding.Remaining(e.Valid, e.LastTransaction, at) == 0
}

// isInForce reports whether a binding counts as a lease at the given time. The binding must not have ended. It must also be within its valid
// lifetime or its grace time.
func isInForce(e *binding.Entry, at binding.Time) bool {
	return e.State == binding.Active && (binding.Remaining(e.Valid, e.LastTransaction, at) > 0 || at < e.GraceUntil)
}

func keyOf(e *binding.Entry) binding.Key {
	return binding.Key{Prefix: e.Prefix, Delegated: e.Kind == binding.PD}
}

// haveSameKey reports whether two entries have the same address or delegated prefix. a may be nil.
func haveSameKey(a, b *binding.Entry) bool { return a != nil && keyOf(a) == keyOf(b) }

// shareChain reports whether the relay chains of two entries point to the same memory, or are both empty. This check is much faster than comparing
// the octets. The entries of one client usually share their chain in this way.
func shareChain(a, b *binding.Entry) bool {
	return len(a.Chain) == len(b.Chain) && (len(a.Chain) == 0 || &a.Chain[0] == &b.Chain[0])
}

// haveOneChain reports whether all entries have the same relay chain, which may be empty. This is true for nearly every client.
func haveOneChain(entries []binding.Entry) bool {
	for i := 1; i < len(entries); i++ {
		if a, b := &entries[i-1], &entries[i]; !shareChain(a, b) && !bytes.Equal(a.Chain, b.Chain) {
			return false
		}
	}
	return true
}

// pickNewer returns the entry with the newer last transaction. If the times are equal, it returns old if old has a relay chain, and otherwise e. If
// old is nil, it returns e.
func pickNewer(old, e *binding.Entry) *binding.Entry {
	switch {
	case old == nil || e.LastTransaction > old.LastTransaction:
		return e
	case e.LastTransaction == old.LastTransaction && len(old.Chain) == 0:
		return e
	}
	return old
}

// pickNewerOptions returns e if it has client options and is newer than old, and otherwise old. old may be nil.
func pickNewerOptions(old, e *binding.Entry) *binding.Entry {
	if len(e.Options) > 0 && (old == nil || e.LastTransaction > old.LastTransaction) {
		return e
	}
	return old
}

// sortKey is the key by which the entries of a client are sorted.
type sortKey struct {
	kind   binding.Kind
	prefix netip.Prefix
}

// compare returns a negative number if k comes before the entry, 0 if k is the entry's key, and otherwise a positive number.
func (k *sortKey) compare(e *binding.Entry) int {
	return cmp.Or(cmp.Compare(k.kind, e.Kind), k.prefix.Addr().Compare(e.Prefix.Addr()), cmp.Compare(k.prefix.Bits(), e.Prefix.Bits()))
}

// findChange returns the entry whose last change has this number, or nil.
func findChange(entries []binding.Entry, change uint64) *binding.Entry {
	for i := range entries {
		if entries[i].Change == change {
			return &entries[i]
		}
	}
	return nil
}
