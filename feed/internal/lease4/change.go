// Package lease4 builds the change messages for the cluster that add or end a DHCPv4 lease. The sources for Kea, ISC dhcpd and dnsmasq use this
// package.
package lease4

import (
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Trim clears the fields of a lease that are too long to be stored, so that the rest of the lease can be used. The error names the first such
// field.
func Trim(l *binding.Lease4) (err error) {
	trim := func(name string, value *[]byte, most int) {
		if len(*value) <= most {
			return
		}
		if err == nil {
			err = fmt.Errorf("%s of %d octets, want at most %d", name, len(*value), most)
		}
		*value = nil
	}
	trim("option 82", &l.RelayAgentInfo, binding.MaxRelayAgentInfo)
	trim("hardware address", &l.HardwareAddress, binding.MaxHardwareAddress)
	trim("client-id", &l.ClientID, binding.MaxOption4)
	trim("host name", &l.HostName, binding.MaxOption4)
	trim("vendor class", &l.VendorClass, binding.MaxOption4)
	return err
}

// Upsert is a change that is reused for each lease. It must not be copied after Fill.
type Upsert struct {
	Lease   ingestv1.Lease4
	change  ingestv1.Change
	upsert  ingestv1.Change_Upsert4
	address [4]byte
}

// Fill returns the change that sends the lease l. The change aliases the slices of l. transaction is in seconds since 1970, and now in
// milliseconds. Fill does not change Lease.LinkName.
func (u *Upsert) Fill(l *binding.Lease4, valid uint32, transaction, now int64) *ingestv1.Change {
	u.address, u.upsert.Upsert4, u.change.Change = l.Address.As4(), &u.Lease, &u.upsert
	to := &u.Lease
	to.Address, to.HardwareType, to.HardwareAddress, to.ClientId = u.address[:], uint32(l.HardwareType), l.HardwareAddress, l.ClientID
	to.RelayAgentInfo, to.HostName, to.VendorClass = l.RelayAgentInfo, l.HostName, l.VendorClass
	to.Valid, to.Stamp, to.AgeMs = valid, uint32(transaction), now-transaction*1000
	return &u.change
}

// End returns the change that ends a lease. If the lease names no client, the change ends the lease of any client that has the address.
func End(l *binding.Lease4, reason ingestv1.Reason, ageMs int64) *ingestv1.Change {
	return &ingestv1.Change{Change: &ingestv1.Change_End4{End4: &ingestv1.End4{Address: l.Address.AsSlice(), HardwareType: uint32(l.HardwareType),
		HardwareAddress: l.HardwareAddress, ClientId: l.ClientID, Reason: reason, AgeMs: ageMs}}}
}

// Leasable reports whether a is an IPv4 address that a client can have.
func Leasable(a netip.Addr) bool { return a.Is4() && (a.IsGlobalUnicast() || a.IsLinkLocalUnicast()) }
