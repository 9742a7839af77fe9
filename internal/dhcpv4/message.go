package dhcpv4

import (
	"encoding/binary"
	"errors"
	"net/netip"
)

// ServerPort is where servers and relays listen, over UDP (RFC 2131 4.1) and TCP (RFC 6926 6.3).
const ServerPort = 67

// Lengths, in octets.
const (
	HeaderOctets       = 240 // of a message before its options, with the magic cookie
	MinDatagram        = 300 // some relays drop a shorter message (RFC 1542 2.1)
	MaxHardwareAddress = 16  // the size of chaddr
)

// Where the fields of the header begin (RFC 2131 2).
const (
	atXID    = 4
	atFlags  = 10
	atCiaddr = 12
	atYiaddr = 16
	atSiaddr = 20
	atGiaddr = 24
	atChaddr = 28
	atSname  = 44
	atFile   = 108
	atCookie = 236
)

const magicCookie = 0x63825363 // RFC 2131 3

// Op says in which direction a message goes.
type Op uint8

// The values of op (RFC 2131 2).
const (
	BootRequest Op = 1
	BootReply   Op = 2
)

// HardwareEthernet is the htype of a MAC address.
const HardwareEthernet = 1

// Why a message cannot be read.
var (
	ErrShort           = errors.New("message shorter than a DHCPv4 header")
	ErrCookie          = errors.New("message without DHCP's magic cookie")
	ErrHardwareAddress = errors.New("hardware address longer than 16 octets")
	ErrOptions         = errors.New("option longer than its field")
	ErrOverload        = errors.New("option overload is not 1, 2 or 3")
)

// Header is the fields of a message that leasequery uses (RFC 2131 2). An address that is 0.0.0.0 in the message is the zero Addr.
type Header struct {
	Op              Op
	HardwareType    uint8 // htype
	TransactionID   uint32
	Flags           uint16
	ClientAddress   netip.Addr // ciaddr
	YourAddress     netip.Addr // yiaddr
	ServerAddress   netip.Addr // siaddr
	RelayAddress    netip.Addr // giaddr
	HardwareAddress []byte     // the first hlen octets of chaddr
}

// Message is a message that Parse has read.
type Message struct {
	Header
	Type    MessageType // 0 if option 53 is missing, or is not one octet
	Options Options
}

// Parse reads a message into m, which then points into b. The error is one of this package's.
func (m *Message) Parse(b []byte) error {
	switch {
	case len(b) < HeaderOctets:
		return ErrShort
	case binary.BigEndian.Uint32(b[atCookie:]) != magicCookie:
		return ErrCookie
	case b[2] > MaxHardwareAddress:
		return ErrHardwareAddress
	}
	m.Header = Header{
		Op: Op(b[0]), HardwareType: b[1], TransactionID: binary.BigEndian.Uint32(b[atXID:]), Flags: binary.BigEndian.Uint16(b[atFlags:]),
		ClientAddress: address(b[atCiaddr:]), YourAddress: address(b[atYiaddr:]), ServerAddress: address(b[atSiaddr:]), RelayAddress: address(b[atGiaddr:]),
		HardwareAddress: b[atChaddr:][:b[2]:b[2]],
	}
	if err := m.Options.parse(b); err != nil {
		return err
	}
	m.Type = 0
	var one [1]byte
	if v, _ := m.Options.Value(OptionMessageType, one[:0]); len(v) == 1 {
		m.Type = MessageType(v[0])
	}
	return nil
}

func address(b []byte) netip.Addr {
	if a := [4]byte(b); a != [4]byte{} {
		return netip.AddrFrom4(a)
	}
	return netip.Addr{}
}

// Append appends the start of a message: the header, the magic cookie and option 53. Further options follow, and then AppendEnd. An address
// that is not IPv4 is written as 0.0.0.0, and a hardware address is cut to MaxHardwareAddress octets.
func (h *Header) Append(dst []byte, t MessageType) []byte {
	var empty [HeaderOctets]byte
	dst = append(dst, empty[:]...)
	b := dst[len(dst)-HeaderOctets:]
	b[0], b[1], b[2] = byte(h.Op), h.HardwareType, byte(copy(b[atChaddr:atSname], h.HardwareAddress))
	binary.BigEndian.PutUint32(b[atXID:], h.TransactionID)
	binary.BigEndian.PutUint16(b[atFlags:], h.Flags)
	putAddress(b[atCiaddr:], h.ClientAddress)
	putAddress(b[atYiaddr:], h.YourAddress)
	putAddress(b[atSiaddr:], h.ServerAddress)
	putAddress(b[atGiaddr:], h.RelayAddress)
	binary.BigEndian.PutUint32(b[atCookie:], magicCookie)
	return append(dst, byte(OptionMessageType), 1, byte(t))
}

func putAddress(b []byte, a netip.Addr) {
	if a.Is4() {
		*(*[4]byte)(b) = a.As4()
	}
}

// AppendEnd appends the option that ends a message.
func AppendEnd(dst []byte) []byte { return append(dst, byte(OptionEnd)) }

// AppendPadding fills the message that begins at dst[start], and has ended, to MinDatagram octets.
func AppendPadding(dst []byte, start int) []byte {
	var padding [MinDatagram]byte
	return append(dst, padding[min(len(dst)-start, MinDatagram):]...)
}
