package requestor

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Client holds the data of one client on one link, from the OPTION_CLIENT_DATA of one message (RFC 5007 4.1.2.2). Several messages can
// describe the same client: the server sends at least one message for each of the client's relay chains. So if a binding is absent from one
// message, the binding may still be active. The slices point into the message. They are valid only during the call of the callback that
// receives the Client.
type Client struct {
	DUID            []byte // the client's DUID, from OPTION_CLIENTID
	LastTransaction uint32 // seconds since the client's last transaction with its DHCP server, from OPTION_CLT_TIME
	Addresses       []Address
	Prefixes        []Prefix
	Options         []Option // all other options in OPTION_CLIENT_DATA, in the order received
	HasRelay        bool     // whether the message had OPTION_LQ_RELAY_DATA; if so, Relay holds its contents
	Relay           Relay
	HasBaseTime     bool   // whether the message had OPTION_LQ_BASE_TIME
	BaseTime        uint32 // seconds since 2000-01-01T00:00:00Z, modulo 2^32 (RFC 7653 6.3.1)
	// Flaw is the parse error if the message was malformed but was accepted because of Config.Tolerant. Otherwise it is nil. If only the relay
	// data is malformed, HasRelay is false. If the client data is malformed, Unreadable is true.
	Flaw error
	// Unreadable is true if the client data could not be parsed. The client's bindings are then unknown, and DUID is set only if the client-id
	// could be parsed.
	Unreadable bool
	// Unwatched is true for each client of a bulk answer that will end with ErrUnwatched.
	Unwatched bool

	levels   []Option // backing array for the options of all Relay.Levels
	tolerant bool
}

// Address is a leased address, from OPTION_IAADDR. The lifetimes are the remaining seconds; 0xffffffff means infinite.
type Address struct {
	Address          netip.Addr
	Preferred, Valid uint32
}

// Prefix is a delegated prefix, from OPTION_IAPREFIX. The lifetimes are the remaining seconds; 0xffffffff means infinite.
type Prefix struct {
	Prefix           netip.Prefix
	Preferred, Valid uint32
}

// Option is one option, as the server sent it.
type Option struct {
	Code dhcpv6.OptionCode
	Data []byte
}

// Relay is the relay chain that the client's message came through: OPTION_LQ_RELAY_DATA (RFC 5007 4.1.2.4).
type Relay struct {
	Peer   netip.Addr // the address that sent the outermost relay message to the DHCP server; :: if unknown
	Levels []Level    // the nested Relay-forward messages, outermost first
}

// Level is one Relay-forward message of a chain.
type Level struct {
	HopCount uint8
	Link     netip.Addr
	Peer     netip.Addr
	Options  []Option // in the order received, without OPTION_RELAY_MSG
}

// maxLevels limits how deep a server may nest relay messages: HOP_COUNT_LIMIT of RFC 3315 5.5.
const maxLevels = 32

// reset empties c, and keeps its memory for reuse.
func (c *Client) reset() {
	*c = Client{
		Addresses: c.Addresses[:0],
		Prefixes:  c.Prefixes[:0],
		Options:   c.Options[:0],
		Relay:     Relay{Levels: c.Relay.Levels[:0]},
		levels:    c.levels[:0],
		tolerant:  c.tolerant,
		Unwatched: c.Unwatched,
	}
}

// markUnreadable marks c as unreadable, and sets its DUID if value has a valid one.
func (c *Client) markUnreadable(value dhcpv6.Options, why error) {
	has, base := c.HasBaseTime, c.BaseTime
	c.reset()
	c.HasBaseTime, c.BaseTime, c.Flaw, c.Unreadable = has, base, why, true
	if id, ok := value.First(dhcpv6.OptionClientID); ok && len(id) <= maxDUID {
		c.DUID = id
	}
}

// errSecond says that a query has got two LEASEQUERY-REPLY messages.
var errSecond = errors.New("a second LEASEQUERY-REPLY")

// parseAnswer is like parseMessage, and also checks the message's place in the answer. flaw is the error in the framing of its options, if
// any. first is true for the message that begins the answer.
func (c *Client) parseAnswer(m dhcpv6.Message, flaw error, first bool) (found bool, err error) {
	if first {
		c.Unwatched = flaw == nil && errors.Is(announcedPartial(m), ErrUnwatched)
	}
	if flaw == nil && m.Type == dhcpv6.MessageLeasequeryReply && !first {
		flaw = errSecond
	}
	if flaw == nil {
		return c.parseMessage(m)
	}
	if _, status := m.Options.First(dhcpv6.OptionStatusCode); status || !c.tolerant { // the malformed part may hold another status
		return false, flaw
	}
	c.reset()
	value, _ := m.Options.First(dhcpv6.OptionClientData)
	c.markUnreadable(dhcpv6.Options(value), flaw)
	return true, nil
}

// parseMessage fills c from a server's LEASEQUERY-REPLY or LEASEQUERY-DATA, and reports whether the message has a client.
func (c *Client) parseMessage(m dhcpv6.Message) (found bool, err error) {
	value, ok := m.Options.First(dhcpv6.OptionClientData)
	if !ok {
		return false, nil
	}
	c.reset()
	var base baseTime
	if err = base.parse(m); err == nil {
		c.HasBaseTime, c.BaseTime = base.known, base.seconds
		err = c.parse(dhcpv6.Options(value))
	}
	if err != nil && c.tolerant {
		c.markUnreadable(dhcpv6.Options(value), err)
		return true, nil
	}
	return true, err
}

// parse fills c from the value of an OPTION_CLIENT_DATA in a server's answer.
func (c *Client) parse(value dhcpv6.Options) error {
	if err := value.Validate(); err != nil {
		return fmt.Errorf("client data: %w", err)
	}
	clt := false
	for code, data := range value.All() {
		var err error
		switch code {
		case dhcpv6.OptionClientID:
			c.DUID = data
		case dhcpv6.OptionCLTTime:
			var t dhcpv6.CLTTime
			t, err = dhcpv6.ParseCLTTime(data)
			c.LastTransaction, clt = uint32(t), true
		case dhcpv6.OptionIAAddr:
			err = c.address(data)
		case dhcpv6.OptionIAPrefix:
			err = c.prefix(data)
		case dhcpv6.OptionLQRelayData:
			err = c.relayOrFlaw(data)
		default:
			c.Options = append(c.Options, Option{Code: code, Data: data})
		}
		if err != nil {
			return fmt.Errorf("client data: %w", err)
		}
	}
	switch {
	case len(c.DUID) == 0 || !clt:
		return fmt.Errorf("client data without OPTION_CLIENTID or OPTION_CLT_TIME")
	case c.tolerant && len(c.DUID) > maxDUID:
		return fmt.Errorf("client data has a DUID of %d octets", len(c.DUID))
	}
	return nil
}

// relayOrFlaw reads the relay data in a server's answer. If c is tolerant, an error becomes its Flaw.
func (c *Client) relayOrFlaw(data []byte) error {
	err := c.relay(data)
	if err != nil && c.tolerant {
		c.HasRelay, c.Relay, c.Flaw, err = false, Relay{Levels: c.Relay.Levels[:0]}, fmt.Errorf("relay data: %w", err), nil
	}
	return err
}

func (c *Client) address(data []byte) error {
	a, err := dhcpv6.ParseIAAddress(data)
	if err != nil {
		return err
	}
	c.Addresses = append(c.Addresses, Address{Address: a.Address, Preferred: a.Preferred, Valid: a.Valid})
	return nil
}

func (c *Client) prefix(data []byte) error {
	p, err := dhcpv6.ParseIAPrefix(data)
	if err != nil {
		return err
	}
	c.Prefixes = append(c.Prefixes, Prefix{Prefix: p.Prefix, Preferred: p.Preferred, Valid: p.Valid})
	return nil
}

// relay reads the nested relay messages in a server's answer, level by level from the outermost.
func (c *Client) relay(data []byte) error {
	d, err := dhcpv6.ParseLQRelayData(data)
	if err != nil {
		return err
	}
	c.HasRelay, c.Relay.Peer = true, d.Peer
	for message := d.Message; message != nil; {
		if len(c.Relay.Levels) == maxLevels {
			return fmt.Errorf("relay data has more than %d levels", maxLevels)
		}
		m, err := dhcpv6.ParseRelayMessage(message)
		if err != nil {
			return fmt.Errorf("relay data level %d: %w", len(c.Relay.Levels), err)
		}
		message = nil
		from := len(c.levels)
		for code, value := range m.Options.All() {
			if code == dhcpv6.OptionRelayMessage {
				message = value
				continue
			}
			c.levels = append(c.levels, Option{Code: code, Data: value})
		}
		c.Relay.Levels = append(c.Relay.Levels, Level{
			HopCount: m.HopCount, Link: m.LinkAddress, Peer: m.PeerAddress, Options: c.levels[from:len(c.levels):len(c.levels)],
		})
	}
	return nil
}

// baseTime is the value of an OPTION_LQ_BASE_TIME, if there is one: seconds since 2000-01-01T00:00:00Z, modulo 2^32 (RFC 7653 6.3.1).
type baseTime struct {
	seconds uint32
	known   bool
}

// parse reads the base time of a server's message.
func (b *baseTime) parse(m dhcpv6.Message) error {
	*b = baseTime{}
	value, ok := m.Options.First(dhcpv6.OptionLQBaseTime)
	if !ok {
		return nil
	}
	t, err := dhcpv6.ParseBaseTime(value)
	if err != nil {
		return err
	}
	*b = baseTime{uint32(t), true}
	return nil
}

// after reports whether b is known and later than other, comparing modulo 2^32.
func (b baseTime) after(other uint32) bool { return b.known && int32(b.seconds-other) > 0 }
