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

// The reasons why a lease has no line in a lease file.
var (
	ErrNoSubnet = errors.New("no subnet of the configuration has it")
	ErrShortID  = errors.New("Kea takes no client with such a short identifier")
)

// The shortest identifiers that Kea loads, in octets.
const minDUID, minClientID = 3, 2

// LeaseFile makes the lines of a lease file for one configuration of Kea.
type LeaseFile struct {
	IPv4          bool // whether the configuration is that of the DHCPv4 server
	HasAllSubnets bool // false if Kea has subnets in a database

	subnets *keaconfig.SubnetIndex
	writer  *record.Writer
	row     record.Row
}

// NewLeaseFile reads a configuration file of Kea.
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

// Lease is a lease in force for a LeaseFile.
type Lease struct {
	Prefix           netip.Prefix // of full length for an address
	Kind             binding.Kind
	Preferred, Valid uint32 // seconds
	Transaction      int64  // the last one, in seconds since 1970

	DUID    []byte
	IAID    uint32
	Chain   binding.Chain
	Options []byte     // of the DHCPv6 client
	MAC     [6]byte    // zero if it is not known
	Link    netip.Addr // an address of its link

	IPv4 binding.Lease4 // in place of DUID to Link
}

// AppendLine appends the line of a lease. isRenamed is true if its host name had characters that Kea cannot store safely. The error is
// ErrNoSubnet, ErrShortID, or one that names a subnet without an id.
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

// HasOtherLength reports whether the pool of a delegated prefix has another delegated-len. Kea may then give prefixes that overlap it.
func (f *LeaseFile) HasOtherLength(p netip.Prefix) bool { return f.subnets.HasOtherLength(p) }
