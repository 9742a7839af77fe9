// Package hostname converts the host name that a DHCP server stores with a lease. The result is a DHCP option for the answers to relays.
package hostname

import "github.com/leasehold/leasehold/protocol/dhcpv6"

// Option is the OPTION_CLIENT_FQDN (RFC 4704) of a client whose name the server has entered in DNS. It is nil where there is no name, or one
// that DNS does not allow.
func Option(name string) []byte {
	if name == "" {
		return nil
	}
	f, err := dhcpv6.NewClientFQDN(dhcpv6.FQDNServerUpdates, name)
	if err != nil {
		return nil
	}
	out, err := f.AppendBinary(nil)
	if err != nil {
		return nil
	}
	return out
}
