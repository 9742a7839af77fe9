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
	hosts int
	ipv4  bool
	here  bool // the host being read is one

	given6 []netip.Prefix // their IPv6 addresses and prefixes; when the configuration is read, only those in pools
}

// inPools returns those of the fixed prefixes that lie in a pool, and so would seem free.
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

// count counts the host whose block in dhcpd's configuration is read, if it always gets the same address.
func (f *fixedHosts) count(block func() error) error {
	f.here = false
	err := block()
	if f.here {
		f.hosts++
	}
	f.here = false
	return err
}

// unseen returns an error that wraps ErrFixedHosts if dhcpd's configuration has hosts with fixed addresses, and nil otherwise.
func (f *fixedHosts) unseen() error {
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

// CheckHosts reads a configuration file of dhcpd. The agent cannot send the leases of hosts with fixed addresses. If the file has such hosts,
// the error wraps ErrFixedHosts and gives the number of hosts. Any other error means that the file cannot be read.
func CheckHosts(path string) error {
	c, err := readConfig(path)
	if err != nil {
		return err
	}
	return c.fixed.unseen()
}
