package kea

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// These errors say why LeaseFile.AppendLine cannot write a lease.
var (
	ErrNoSubnet = errors.New("no subnet of the configuration has it")
	ErrShortID  = errors.New("Kea takes no client with such a short identifier")
)

// minDUID and minClientID are the lengths of the shortest identifiers that Kea loads, in octets.
const minDUID, minClientID = 3, 2

// LeaseFile formats leases as the lines of a lease file that Kea can load. It takes the subnet ids from Kea's configuration.
type LeaseFile struct {
	IPv4          bool // whether the configuration is that of the DHCPv4 server
	HasAllSubnets bool // false if Kea also has subnets in a database, which LeaseFile does not read

	subnets *keaconfig.SubnetIndex
	writer  *record.Writer
	row     record.Row
}

// NewLeaseFile reads Kea's configuration file at the path keaConfig, and returns a LeaseFile for that configuration.
func NewLeaseFile(keaConfig string) (*LeaseFile, error) {
	text, err := keaconfig.OpenConfig(keaConfig)
	if err != nil {
		return nil, err
	}
	subnets, err := keaconfig.ReadSubnets(text)
	if err != nil {
		return nil, err
	}
	return &LeaseFile{IPv4: text.Server() == scan.IPv4, HasAllSubnets: !keaconfig.ReadDatabase(text).Subnets, subnets: subnets, writer: record.NewWriter(text.Server())}, nil
}

// AppendHeader appends the first line of the file.
func (f *LeaseFile) AppendHeader(dst []byte) []byte { return f.writer.AppendHeader(dst) }

// Lease is an active lease that a LeaseFile can write.
type Lease struct {
	Prefix           netip.Prefix // an address is given as a /32 or /128
	Kind             binding.Kind
	Preferred, Valid uint32 // the lifetimes in seconds
	Transaction      int64  // the time of the last transaction, in seconds since 1970

	DUID    []byte
	IAID    uint32
	Chain   binding.Chain
	Options []byte     // the options of the DHCPv6 client
	MAC     [6]byte    // zero if it is not known
	Link    netip.Addr // an address on the client's link

	IPv4 binding.Lease4 // for DHCPv4; it is used instead of the fields from DUID to Link
}

// AppendLine appends the line of the lease l to dst. isRenamed is true if the host name was changed, because Kea cannot store it safely. The error is
// ErrNoSubnet, ErrShortID, or an error that names a subnet without an id.
func (f *LeaseFile) AppendLine(dst []byte, l *Lease) (_ []byte, isRenamed bool, _ error) {
	subnet := f.subnets.OfAddress(l.Prefix.Addr())
	if l.Kind == binding.PD {
		relay, _ := l.Chain.LinkAddress()
		subnet = f.subnets.OfDelegated(l.Prefix, relay, l.Link)
	}
	r := &f.row
	*r = record.Row{Prefix: l.Prefix, Kind: l.Kind, DUID: l.DUID, IAID: l.IAID, Valid: l.Valid, Preferred: l.Preferred, Expire: l.Transaction + int64(l.Valid),
		Hostname: r.Hostname[:0], Relays: r.Relays}
	if r.SetChain(l.Chain); f.IPv4 {
		r.DUID, r.AgentInfo, r.Hostname = l.IPv4.HardwareAddress, l.IPv4.RelayAgentInfo, append(r.Hostname, l.IPv4.HostName...)
		if len(l.IPv4.ClientID) >= minClientID {
			r.ClientID = l.IPv4.ClientID
		}
	} else if value, found := dhcpv6.Options(l.Options).First(dhcpv6.OptionClientFQDN); found {
		r.SetFQDN(value)
	}
	hasClient := len(r.DUID) >= minDUID || (f.IPv4 && len(r.DUID)+len(r.ClientID) > 0)
	switch {
	case subnet == nil:
		return dst, false, ErrNoSubnet
	case len(subnet.ID) == 0:
		return dst, false, fmt.Errorf(`the subnet %v has no "id": give each subnet one, the same at both servers of a pair`, subnet.Prefix)
	case !hasClient:
		return dst, false, ErrShortID
	}
	length := len(r.Hostname)
	r.Subnet, r.Hostname = subnet.ID, record.SafeHostname(r.Hostname)
	return f.writer.AppendLine(dst, r, l.MAC), len(r.Hostname) != length, nil
}

// Has reports whether an address or a delegated prefix lies in a subnet or a pool of the configuration.
func (f *LeaseFile) Has(p netip.Prefix) bool {
	return f.subnets.OfAddress(p.Addr()) != nil || f.subnets.OfDelegated(p) != nil
}

// HasOtherLength reports whether the delegated prefix p lies in a pool whose delegated-len differs from the length of p. Kea may then delegate
// prefixes that overlap p.
func (f *LeaseFile) HasOtherLength(p netip.Prefix) bool { return f.subnets.HasOtherLength(p) }
