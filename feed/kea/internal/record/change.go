package record

import (
	"github.com/leasehold/leasehold/feed/internal/lease4"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Change is a message for the cluster that is reused for each lease, so that sending a lease allocates nothing.
type Change struct {
	Message ingestv1.Change
	Lease   ingestv1.Lease
	levels  []*ingestv1.RelayLevel
	octets  []byte // the buffer for the addresses in the message
	options []byte
	ipv4    lease4.Upsert
	ipv6    ingestv1.Change_Upsert
}

// NewChange returns an empty Change.
func NewChange() *Change {
	c := new(Change)
	c.ipv6.Upsert, c.Message.Change = &c.Lease, &c.ipv6
	return c
}

// Fill sets the message to the lease of r, whose octets it shares. shift is added to the times, in seconds; now is in milliseconds since 1970. An
// error says why OPTION_CLIENT_FQDN was left out; the message is still usable.
func (c *Change) Fill(r *Row, shift, now int64) error {
	transaction := r.Transaction() + shift
	if r.IPv4() {
		l := r.Lease4()
		c.Message.Change = c.ipv4.Fill(&l, r.Valid, transaction, now).Change
		if c.ipv4.Lease.LinkName != string(r.Subnet) {
			c.ipv4.Lease.LinkName = string(r.Subnet)
		}
		return nil
	}
	l := &c.Lease
	c.Message.Change = &c.ipv6
	c.octets = c.octets[:0]
	l.Kind = ingestv1.Kind(r.Kind)
	l.Address = c.address(r.Prefix.Masked().Addr().As16())
	l.PrefixLength = uint32(r.Prefix.Bits())
	l.Duid, l.Iaid = r.DUID, r.IAID
	l.Preferred, l.Valid = r.Preferred, r.Valid
	l.AgeMs = now - transaction*1000
	l.Stamp = uint32(transaction)
	if l.LinkName != string(r.Subnet) { // neighbouring leases mostly share a subnet, and the string
		l.LinkName = string(r.Subnet)
	}
	for len(c.levels) < len(r.Relays) {
		c.levels = append(c.levels, new(ingestv1.RelayLevel))
	}
	l.Relays = c.levels[:len(r.Relays)]
	for i := range r.Relays {
		level := l.Relays[i]
		level.HopCount = uint32(r.Relays[i].Hop)
		level.LinkAddress = c.address(r.Relays[i].Link.As16())
		level.PeerAddress = c.address(r.Relays[i].Peer.As16())
		level.Options = r.Relays[i].Options
	}
	var err error
	c.options, err = appendFQDN(c.options[:0], r)
	l.Options = c.options
	return err
}

func (c *Change) address(a [16]byte) []byte {
	c.octets = append(c.octets, a[:]...)
	return c.octets[len(c.octets)-16:]
}

// SetFQDN sets the row's host name and DNS flags from the value of OPTION_CLIENT_FQDN. It is the inverse of appendFQDN.
func (r *Row) SetFQDN(value []byte) {
	f, _ := dhcpv6.ParseClientFQDN(value) // the error can be ignored: an empty option gives an empty name
	if r.Hostname = f.AppendName(r.Hostname[:0]); len(r.Hostname) > 0 {
		r.FQDNFwd, r.FQDNRev = f.Flags&dhcpv6.FQDNServerUpdates != 0, f.Flags&dhcpv6.FQDNNoUpdates == 0
	}
}

// appendFQDN appends OPTION_CLIENT_FQDN as Kea sent it to the client. It appends nothing if the lease has no host name.
func appendFQDN(dst []byte, r *Row) ([]byte, error) {
	if len(r.Hostname) == 0 {
		return dst, nil
	}
	var flags uint8
	switch {
	case r.FQDNFwd:
		flags = dhcpv6.FQDNServerUpdates
	case !r.FQDNRev:
		flags = dhcpv6.FQDNNoUpdates
	}
	f, err := dhcpv6.NewClientFQDN(flags, string(r.Hostname))
	if err != nil {
		return dst, err
	}
	return f.AppendBinary(dst)
}
