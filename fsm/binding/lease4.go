package binding

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"
	"net/netip"
)

// Lease4 holds the fields of a DHCPv4 lease, except its times and its link. A Lease4 is stored in these fields of a Binding:
//
//	Kind     NA
//	Prefix   the address, with length 32
//	DUID     see AppendDUID4; the IAID is 0
//	Options  the DHCPv4 options 61, 12, 60 and 82, in this order. Code and length have two octets each. Nearly every client-id consists
//	         of htype and chaddr; for such a client-id, option 61 is stored with an empty value
//	Chain    empty
//
// The hardware address identifies the client. The client-id is not suitable: it may be missing, and a server may remove it from an active
// lease.
type Lease4 struct {
	Address         netip.Addr
	HardwareType    uint8  // htype (RFC 2131 2)
	HardwareAddress []byte // chaddr, at most MaxHardwareAddress octets; empty only if there is a client-id
	ClientID        []byte // the value of option 61 (RFC 2132 9.14)
	HostName        []byte // the value of option 12
	VendorClass     []byte // the value of option 60
	RelayAgentInfo  []byte // the value of option 82 (RFC 3046): its sub-options, as the server has them
}

// Size limits of the fields of a Lease4, in octets. They ensure that every answer fits into one packet.
const (
	MaxHardwareAddress = 16  // maximum octets of a hardware address: the size of the chaddr field
	MaxOption4         = 255 // maximum octets of a client-id, of a host name, and of a vendor class
	MaxRelayAgentInfo  = 510 // maximum octets of option 82: two concatenated options of 255 octets (RFC 3396)
)

// Sub-options of option 82.
const (
	SubOptionCircuitID = 1  // the Agent Circuit ID sub-option of option 82 (RFC 3046 3.1)
	SubOptionRemoteID  = 2  // the Agent Remote ID sub-option of option 82 (RFC 3046 3.2)
	SubOptionRelayID   = 12 // the Relay Identifier sub-option of option 82 (RFC 6925 4)
)

const (
	option4HostName       = 12
	option4VendorClass    = 60
	option4ClientID       = 61
	option4RelayAgentInfo = 82

	duid4Hardware = 0xffff
	duid4ClientID = 0xfffe
)

// AppendDUID4 appends the id that the store uses as the DUID of a DHCPv4 client. The id consists of the octets ff ff, htype and chaddr. For
// a client without a chaddr, it consists of ff fe and the SHA-256 of the client-id. If the client has neither a chaddr nor a client-id,
// nothing is appended.
//
// A DHCPv6 client can have a DUID with the same octets. So use the address of a binding, not its DUID, to tell IPv4 from IPv6.
func AppendDUID4(dst []byte, hardwareType uint8, hardwareAddress, clientID []byte) []byte {
	switch {
	case len(hardwareAddress) > 0:
		return append(append(binary.BigEndian.AppendUint16(dst, duid4Hardware), hardwareType), hardwareAddress...)
	case len(clientID) > 0:
		sum := sha256.Sum256(clientID)
		return append(binary.BigEndian.AppendUint16(dst, duid4ClientID), sum[:]...)
	}
	return dst
}

// Fill sets the kind, prefix, DUID and options of b from the lease. It appends the DUID and the options to buffer, and returns the extended
// buffer.
func (l *Lease4) Fill(b *Binding, buffer []byte) []byte {
	start := len(buffer)
	buffer = AppendDUID4(buffer, l.HardwareType, l.HardwareAddress, l.ClientID)
	middle := len(buffer)
	buffer = l.AppendOptions(buffer)
	b.Kind, b.Prefix = NA, netip.PrefixFrom(l.Address, 32)
	b.DUID, b.Options = buffer[start:middle:middle], buffer[middle:len(buffer):len(buffer)]
	return buffer
}

// AppendOptions appends the lease's options in the format of Binding.Options.
func (l *Lease4) AppendOptions(dst []byte) []byte {
	if id := l.ClientID; len(id) > 1 && id[0] == l.HardwareType && string(id[1:]) == string(l.HardwareAddress) {
		dst = binary.BigEndian.AppendUint32(dst, option4ClientID<<16)
	} else {
		dst = appendOption(dst, option4ClientID, id)
	}
	dst = appendOption(dst, option4HostName, l.HostName)
	dst = appendOption(dst, option4VendorClass, l.VendorClass)
	return appendOption(dst, option4RelayAgentInfo, l.RelayAgentInfo)
}

func appendOption(dst []byte, code uint16, value []byte) []byte {
	if len(value) == 0 {
		return dst
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(code)<<16|uint32(len(value))), value...)
}

// ReadLease4 decodes a Lease4 from the address, DUID and options of an IPv4 Binding or Entry. The result shares memory with the arguments
// duid and options. If duid is nil, the result has no hardware address. In that case it also lacks the client-id, if the client-id consists
// of the hardware address.
func ReadLease4(address netip.Addr, duid, options []byte) Lease4 {
	l := Lease4{Address: address}
	if len(duid) > 3 && binary.BigEndian.Uint16(duid) == duid4Hardware {
		l.HardwareType, l.HardwareAddress = duid[2], duid[3:]
	}
	for code, v := range Options(options) {
		switch code {
		case option4ClientID:
			if l.ClientID = v; len(v) == 0 && l.HardwareAddress != nil {
				l.ClientID = duid[2:]
			}
		case option4HostName:
			l.HostName = v
		case option4VendorClass:
			l.VendorClass = v
		case option4RelayAgentInfo:
			l.RelayAgentInfo = v
		}
	}
	return l
}

// SubOptions iterates over the sub-options in the value of option 82 (RFC 3046 2.0), without allocating. It stops at a truncated
// sub-option.
func SubOptions(info []byte) iter.Seq2[uint8, []byte] {
	return func(yield func(uint8, []byte) bool) {
		for len(info) >= 2 {
			end := 2 + int(info[1])
			if len(info) < end || !yield(info[0], info[2:end]) {
				return
			}
			info = info[end:]
		}
	}
}

// SubOption returns the first sub-option with this code in the value of option 82; nil if there is none.
func SubOption(info []byte, code uint8) []byte {
	for at := 0; at+2 <= len(info); { // avoids the iterator for speed: a query by relay-id calls this for each lease
		end := at + 2 + int(info[at+1])
		if end <= len(info) && info[at] == code {
			return info[at+2 : end]
		}
		at = end
	}
	return nil
}

// ID returns the lease's client-id, remote-id or relay-id, for comparison with Query.Value. The query type in the argument selects which of
// them. ID returns nil if the lease has no such id.
func (l *Lease4) ID(by By) []byte {
	if by == ByClientID {
		return l.ClientID
	}
	return subOptionFor(by, l.RelayAgentInfo)
}

// ReadID4 returns the same result as ReadLease4 followed by Lease4.ID. It is faster, because it does not decode the rest of the lease. A
// query by relay-id calls ReadID4 for each lease.
func ReadID4(duid, options []byte, by By) []byte {
	if by == ByClientID {
		return ReadLease4(netip.Addr{}, duid, options).ClientID
	}
	for len(options) >= 4 {
		header := binary.BigEndian.Uint32(options)
		end := min(4+int(uint16(header)), len(options))
		if header>>16 == option4RelayAgentInfo {
			return subOptionFor(by, options[4:end])
		}
		options = options[end:]
	}
	return nil
}

func subOptionFor(by By, info []byte) []byte {
	switch by {
	case ByRemoteID:
		return SubOption(info, SubOptionRemoteID)
	case ByRelayID:
		return SubOption(info, SubOptionRelayID)
	}
	return nil
}

// Validate checks that the lease may be stored. The error wraps ErrInvalid and names the field. The content of option 82 is not checked,
// because answers return it unchanged.
func (l *Lease4) Validate() error {
	if err := validateAddress4(l.Address); err != nil {
		return err
	}
	if len(l.HardwareAddress) == 0 && len(l.ClientID) == 0 {
		return fmt.Errorf("%w: neither a hardware address nor a client-id", ErrInvalid)
	}
	for _, f := range [...]struct {
		name        string
		octets, max int
	}{
		{"hardware address", len(l.HardwareAddress), MaxHardwareAddress}, {"client-id", len(l.ClientID), MaxOption4},
		{"host name", len(l.HostName), MaxOption4}, {"vendor class", len(l.VendorClass), MaxOption4},
		{"option 82", len(l.RelayAgentInfo), MaxRelayAgentInfo},
	} {
		if f.octets > f.max {
			return fmt.Errorf("%w: %s of %d octets, want at most %d", ErrInvalid, f.name, f.octets, f.max)
		}
	}
	return nil
}

// validate4 is the part of Validate that is about IPv4 alone.
func (b *Binding) validate4() error {
	if b.IAID != 0 || len(b.Chain) > 0 {
		return fmt.Errorf("%w: an IPv4 lease has neither IAID nor relay chain", ErrInvalid)
	}
	l := ReadLease4(b.Prefix.Addr(), b.DUID, b.Options)
	return l.Validate()
}

func validateAddress4(a netip.Addr) error {
	if !a.Is4() || !a.IsGlobalUnicast() && !a.IsLinkLocalUnicast() {
		return fmt.Errorf("%w: %v is not an IPv4 unicast address", ErrInvalid, a)
	}
	return nil
}
