package config

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/feed/upstream"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Source converts u to the configuration of package upstream: the servers and the queries. The caller must then set the field Own, a function
// that returns the cluster's DUID.
func (u *Upstream) Source() (upstream.Config, error) {
	out := upstream.Config{Servers: u.Servers, Active: u.Active, Everything: u.Everything, Every: u.Every}
	for i := range u.Links {
		l, err := u.Links[i].Definition()
		if err != nil {
			return out, err
		}
		out.Links = append(out.Links, upstream.Link{Name: l.Label, Prefixes: l.Prefixes, Relays: l.Relays})
	}
	for _, s := range u.RemoteIDs {
		id, err := parseRemoteID(s)
		if err != nil {
			return out, err
		}
		out.RemoteIDs = append(out.RemoteIDs, id)
	}
	var err error
	if out.RelayIDs, err = parseAllHex(u.RelayIDs); err != nil {
		return out, err
	}
	out.ClientIDs, err = parseAllHex(u.ClientIDs)
	return out, err
}

// Definition converts the link to the form that the agent sends to the cluster, and validates the result.
func (l *Link) Definition() (*binding.Link, error) {
	out := &binding.Link{Label: l.Name, Names: []string{l.Name}}
	for _, s := range l.Prefixes {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return nil, fmt.Errorf("link %q: %w", l.Name, err)
		}
		out.Prefixes = append(out.Prefixes, p)
	}
	for _, s := range l.Relays {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return nil, fmt.Errorf("link %q: %w", l.Name, err)
		}
		out.Relays = append(out.Relays, a)
	}
	return out, out.Validate()
}

// parseRemoteID reads ENTERPRISE:HEX.
func parseRemoteID(s string) (dhcpv6.RemoteID, error) {
	number, rest, _ := strings.Cut(s, ":")
	enterprise, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return dhcpv6.RemoteID{}, fmt.Errorf("%q: want ENTERPRISE:HEX", s)
	}
	id, err := parseHex(rest)
	return dhcpv6.RemoteID{Enterprise: uint32(enterprise), ID: id}, err
}

func parseAllHex(all []string) (out [][]byte, err error) {
	for _, s := range all {
		b, err := parseHex(s)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", s, err)
		}
		out = append(out, b)
	}
	return out, nil
}
