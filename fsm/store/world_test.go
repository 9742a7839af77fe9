package store_test

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// worldKeys is every key that a binding of the world can have.
func worldKeys() (keys []binding.Key) {
	for _, a := range storetest.WorldAddresses {
		keys = append(keys, binding.Key{Prefix: netip.PrefixFrom(netip.MustParseAddr(a), 128)})
	}
	for _, p := range storetest.WorldPrefixes {
		keys = append(keys, binding.Key{Prefix: netip.MustParsePrefix(p).Masked(), Delegated: true})
	}
	return keys
}

func worldPrefix(p string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(p)} }
