package iscdhcp

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

// fixedAddresses reads the words after fixed-address: addresses and names, with commas between them.
func fixedAddresses(words []token) (addresses []netip.Addr, names []string) {
	for text := range strings.SplitSeq(string(join(words).text), ",") {
		if a, err := typed.Address(text); err == nil {
			addresses = append(addresses, a)
		} else if name := strings.Trim(text, `"`); name != "" {
			names = append(names, name)
		}
	}
	return addresses, names
}

// hostBlock is a block "host NAME" of the lease file. dhcpd writes it when a host is added, changed or deleted through OMAPI.
type hostBlock struct {
	name      string
	fixed     bool // the host exists, and always gets the same address or prefix
	addresses []netip.Addr
}

// hostBlock parses the body of a host block.
func (p *recordParser) hostBlock(name token) {
	p.host = &hostBlock{name: strings.Trim(string(name.text), `"`)}
	for s, ok := p.statement(); ok && !s.close; s, ok = p.statement() {
		switch {
		case s.block:
			p.skip()
		case s.is("deleted"):
			p.host.fixed = false
			return
		case len(s.words) < 2:
		case s.is("fixed-address"):
			p.host.addresses, _ = fixedAddresses(s.words[1:]) // OMAPI takes no names
			p.host.fixed = true
		case s.is("fixed-address6"), s.is("fixed-prefix6"):
			p.host.fixed = true
		}
	}
}

// addedHosts has the IPv4 addresses of the fixed hosts in the lease file, by the host's name.
type addedHosts map[string][]netip.Addr

// take applies a host block of the lease file.
func (h addedHosts) take(b *hostBlock) {
	if h[b.name] = b.addresses; !b.fixed {
		delete(h, b.name)
	}
}

func (h addedHosts) addresses() []netip.Addr { return slices.Concat(slices.Collect(maps.Values(h))...) }

// These constants limit the DNS lookups of host names: their total time, and how many run in parallel. The time is short, because the source reads no
// leases meanwhile.
const (
	resolveTimeout = 2 * time.Second
	resolveAtOnce  = 32
)

// resolver looks up the host names that fixed-address statements use in place of addresses.
type resolver struct {
	lookup func(ctx context.Context, network, name string) ([]netip.Addr, error)
	found  addedHosts // the addresses of each name; if a lookup fails, the name keeps its previous addresses
}

func (r *resolver) addresses() []netip.Addr { return r.found.addresses() }

// resolve looks up the names, and forgets all other names. It returns an error if a name has no known address.
func (r *resolver) resolve(ctx context.Context, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	slices.SortStableFunc(names, func(a, b string) int { return min(len(r.found[a]), 1) - min(len(r.found[b]), 1) }) // unknown names first
	answers := make([][]netip.Addr, len(names))
	var group errgroup.Group
	group.SetLimit(resolveAtOnce)
	for i, name := range names {
		group.Go(func() error {
			answers[i], _ = r.lookup(ctx, "ip4", name) // the error below names what was not found
			return nil
		})
	}
	_ = group.Wait() // no goroutine returns an error
	found := addedHosts{}
	var unknown []string
	for i, name := range names {
		for _, a := range answers[i] {
			found[name] = append(found[name], a.Unmap())
		}
		if found[name] == nil {
			found[name] = r.found[name]
		}
		if found[name] == nil {
			unknown = append(unknown, name)
		}
	}
	if r.found = found; len(unknown) == 0 {
		return nil
	}
	return fmt.Errorf("%s after fixed-address cannot be resolved, such as %.80q: such a host's address counts as free if it is in a range "+
		"(write the address in place of the name)", binding.FormatCount(len(unknown), "name", "names"), unknown[0])
}
