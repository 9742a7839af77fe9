package iscdhcp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// ErrFixedHosts means that dhcpd's configuration has hosts with fixed addresses. dhcpd does not write their leases into its lease file.
var ErrFixedHosts = errors.New("dhcpd does not write the leases of such hosts into its file")

// fixedHosts counts the hosts that always get the same address or prefix.
type fixedHosts struct {
	hosts        int
	ipv4         bool
	blockIsFixed bool // whether the host that is being read has a fixed address or prefix

	given6 []netip.Prefix // the fixed IPv6 addresses and prefixes; at the end of the configuration, those outside all pools are removed
}

// inPools returns the fixed prefixes that lie in a pool of one of the links. They have no lease in the file, so they would seem free.
func inPools(fixed []netip.Prefix, links []binding.Link) []netip.Prefix {
	var pools []binding.Range
	for _, l := range links {
		pools = append(pools, l.AddressPools...)
		for _, p := range l.Pools {
			pools = append(pools, binding.RangeOf(p))
		}
	}
	pools = binding.MergeRanges(pools)
	return proof.Summarize(slices.DeleteFunc(fixed, func(p netip.Prefix) bool { return !binding.InRanges(pools, p.Addr()) }), false)
}

// count calls block to read the block of a host, and counts the host if it has a fixed address.
func (f *fixedHosts) count(block func() error) error {
	f.blockIsFixed = false
	err := block()
	if f.blockIsFixed {
		f.hosts++
	}
	f.blockIsFixed = false
	return err
}

// notice returns an error that wraps ErrFixedHosts if dhcpd's configuration has hosts with fixed addresses, and nil otherwise.
func (f *fixedHosts) notice() error {
	if f.hosts == 0 {
		return nil
	}
	what := "fixed-address6 or fixed-prefix6"
	if f.ipv4 {
		what = "fixed-address"
	}
	return fmt.Errorf("%s not fed, because %w: relays get no client for these addresses (add them with `leasehold feed push`, under a separate source name)",
		binding.FormatCount(f.hosts, "host with "+what+" is", "hosts with "+what+" are"), ErrFixedHosts)
}
