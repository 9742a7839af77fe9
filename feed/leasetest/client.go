package leasetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
)

// ErrRefused is wrapped when a server's answer lacks the requested address or prefix.
var ErrRefused = errors.New("the server gave nothing")

// Relay is a simulated relay between a client and its server.
type Relay struct {
	Link, Peer netip.Addr
	Options    []dhcpv6.Option
}

// Client is a DHCPv6 client behind simulated relays. It is not safe for concurrent use.
type Client struct {
	Conn   net.PacketConn // socket of the relay nearest to the server (port 547); if there are no relays, the client's socket (port 546)
	Server net.Addr
	DUID   dhcpv6.DUID
	IAID   [4]byte
	Prefix bool    // request a prefix in addition to the address
	Alone  bool    // request only a prefix
	Relays []Relay // the relays, outermost first

	server dhcpv6.DUID
}

// wrap encapsulates m in one Relay-forward message for each relay.
func (c *Client) wrap(m *dhcpv6.Message) (dhcpv6.DHCPv6, error) {
	out := dhcpv6.DHCPv6(m)
	for i := len(c.Relays) - 1; i >= 0; i-- {
		r, err := dhcpv6.EncapsulateRelay(out, dhcpv6.MessageTypeRelayForward, c.Relays[i].Link.AsSlice(), c.Relays[i].Peer.AsSlice())
		if err != nil {
			return nil, fmt.Errorf("relay a message: %w", err)
		}
		for _, o := range c.Relays[i].Options {
			r.AddOption(o)
		}
		out = r
	}
	return out, nil
}

// exchange sends m to the DHCP server once a second, until the answer arrives. It also retries after an error in sending, because the network
// of a new namespace is not ready at once.
func (c *Client) exchange(ctx context.Context, m *dhcpv6.Message) (*dhcpv6.Message, error) {
	out, err := c.wrap(m)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, 64<<10)
	var unsent error
	for ctx.Err() == nil {
		wait := time.Second
		if _, unsent = c.Conn.WriteTo(out.ToBytes(), c.Server); unsent != nil {
			wait /= 10
		}
		if err := c.Conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
			return nil, err
		}
		for {
			n, _, err := c.Conn.ReadFrom(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return nil, fmt.Errorf("wait for the answer to %v: %w", m.MessageType, err)
			}
			if in := answerTo(m, buf[:n]); in != nil {
				return in, nil
			}
		}
	}
	return nil, fmt.Errorf("no answer to %v: %w", m.MessageType, errors.Join(unsent, ctx.Err()))
}

// answerTo returns the answer to m in a packet, or nil if the packet has none.
func answerTo(m *dhcpv6.Message, packet []byte) *dhcpv6.Message {
	d, err := dhcpv6.FromBytes(packet)
	if err != nil {
		return nil
	}
	in, err := d.GetInnerMessage()
	if err != nil || in.TransactionID != m.TransactionID {
		return nil
	}
	return in
}

// message builds a message with the client's DUID and identity associations. The last argument is an earlier answer of the server, or nil. If it is set,
// the associations are copied from that answer.
func (c *Client) message(kind dhcpv6.MessageType, of *dhcpv6.Message) (*dhcpv6.Message, error) {
	m, err := dhcpv6.NewMessage(dhcpv6.WithClientID(c.DUID))
	if err != nil {
		return nil, fmt.Errorf("make a message: %w", err)
	}
	m.MessageType = kind
	m.AddOption(dhcpv6.OptElapsedTime(0))
	if kind != dhcpv6.MessageTypeSolicit && kind != dhcpv6.MessageTypeRebind {
		m.AddOption(dhcpv6.OptServerID(c.server))
	}
	na, pd := &dhcpv6.OptIANA{IaId: c.IAID}, &dhcpv6.OptIAPD{IaId: c.IAID}
	if of != nil {
		if ia := of.Options.OneIANA(); ia != nil {
			na = ia
		}
		if ia := of.Options.OneIAPD(); ia != nil {
			pd = ia
		}
	}
	if !c.Alone {
		m.AddOption(na)
	}
	if (c.Prefix || c.Alone) && kind != dhcpv6.MessageTypeDecline {
		m.AddOption(pd)
	}
	return m, nil
}

// Lease gets a lease from the DHCP server, and returns the Reply that contains it.
func (c *Client) Lease(ctx context.Context) (*dhcpv6.Message, error) {
	m, err := c.message(dhcpv6.MessageTypeSolicit, nil)
	if err != nil {
		return nil, err
	}
	offer, err := c.exchange(ctx, m)
	if err != nil {
		return nil, err
	}
	c.server = offer.Options.ServerID()
	return c.Tell(ctx, dhcpv6.MessageTypeRequest, offer)
}

// Tell sends a Request, Renew, Rebind, Release or Decline to the DHCP server, and returns the Reply. The last argument is an earlier answer of
// the server; the new message is about the leases in that answer.
func (c *Client) Tell(ctx context.Context, kind dhcpv6.MessageType, of *dhcpv6.Message) (*dhcpv6.Message, error) {
	m, err := c.message(kind, of)
	if err != nil {
		return nil, err
	}
	in, err := c.exchange(ctx, m)
	if err != nil {
		return nil, err
	}
	if gives := kind == dhcpv6.MessageTypeRequest || kind == dhcpv6.MessageTypeRenew || kind == dhcpv6.MessageTypeRebind; gives {
		na, pd := in.Options.OneIANA(), in.Options.OneIAPD()
		if c.Alone && (pd == nil || len(pd.Options.Prefixes()) == 0) || !c.Alone && (na == nil || na.Options.OneAddress() == nil) {
			return nil, fmt.Errorf("%w to %v: %v", ErrRefused, kind, in.Summary())
		}
	}
	return in, nil
}

// Address returns the IA_NA address in a Reply.
func Address(m *dhcpv6.Message) netip.Addr {
	a, _ := netip.AddrFromSlice(m.Options.OneIANA().Options.OneAddress().IPv6Addr)
	return a
}
