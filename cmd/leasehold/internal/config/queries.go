package config

import (
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/feed/upstream"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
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
		out.Links = append(out.Links, upstream.Link{Name: l.Label, Prefixes: l.Prefixes, Relays: l.Relays, AddressPools: l.AddressPools})
	}
	for _, s := range u.RemoteIDs {
		id, err := parseRemoteID(s)
		if err != nil {
			return out, err
		}
		out.RemoteIDs = append(out.RemoteIDs, id)
	}
	var err error
	if out.RelayIDs, err = parseIDs(u.RelayIDs); err != nil {
		return out, err
	}
	out.ClientIDs, err = parseIDs(u.ClientIDs)
	return out, err
}

// Definition converts the link to the form that the agent sends to the cluster, and validates the result.
func (l *Link) Definition() (*binding.Link, error) {
	out := &binding.Link{Label: l.Name, Names: []string{l.Name}}
	for _, s := range l.Prefixes {
		p, err := typed.Prefix(s)
		if err != nil {
			return nil, fmt.Errorf("link %q: %w", l.Name, err)
		}
		out.Prefixes = append(out.Prefixes, p)
	}
	for _, s := range l.Relays {
		a, err := typed.Address(s)
		if err != nil {
			return nil, fmt.Errorf("link %q: %w", l.Name, err)
		}
		out.Relays = append(out.Relays, a)
	}
	for _, s := range l.AddressPools {
		r, err := typed.Range6(s)
		if err != nil {
			return nil, fmt.Errorf("link %q: %w", l.Name, err)
		}
		out.AddressPools = append(out.AddressPools, r)
	}
	return out, out.Validate()
}

// parseRemoteID parses a remote-id that is written as ENTERPRISE:HEX.
func parseRemoteID(s string) (dhcpv6.RemoteID, error) {
	b, err := typed.RemoteID(s)
	if err != nil {
		return dhcpv6.RemoteID{}, err
	}
	return dhcpv6.RemoteID{Enterprise: binary.BigEndian.Uint32(b), ID: b[4:]}, nil
}

func parseIDs(all []string) (out [][]byte, err error) {
	for _, s := range all {
		b, err := typed.ID(s)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", s, err)
		}
		out = append(out, b)
	}
	return out, nil
}
