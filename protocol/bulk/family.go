package bulk

import (
	"context"
	"net"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// family is what differs between DHCPv6 and DHCPv4. Their frames are the same (RFC 5460 5.1, RFC 6926 6.1), and so are the names of
// their statuses: the server uses those of package dhcpv6 for both.
type family interface {
	// parse checks a message, and finds out what it is.
	parse(frame []byte) (message, error)
	// describe returns what a query asks for. Its Value may point into the message.
	describe(m message) querylog.Query
	// begin begins the answer to a query. The error wraps leasequery.ErrDiscard if there is none.
	begin(c *conn, m message) (answer, error)
	// refuse appends the one message that refuses m, which came over socket. The error is as that of begin.
	refuse(dst []byte, socket net.Conn, m message, s dhcpv6.Status, text string) ([]byte, error)
}

// message is a message of a requestor that parse has accepted.
type message struct {
	octets []byte
	id     uint32 // its transaction-id
	kind   kind
}

// kind is what a message wants of the server; 0 for one that the server does not answer.
type kind uint8

const (
	kindQuery kind = iota + 1
	kindSubscription
	kindStartTLS
)

// isQuery reports whether a message asks for leases.
func (m message) isQuery() bool { return m.kind == kindQuery || m.kind == kindSubscription }

func (m message) ipv6() dhcpv6.Message {
	return dhcpv6.Message{Type: dhcpv6.MessageType(m.octets[0]), TransactionID: dhcpv6.TransactionID(m.octets[1:4]), Options: dhcpv6.Options(m.octets[4:])}
}

func (m message) ipv4() *dhcpv4.Message {
	var four dhcpv4.Message
	_ = four.Parse(m.octets) // parse has read it before
	return &four
}

// ipv6 is the family of RFC 5460 and RFC 7653.
type ipv6 struct {
	answer  func(context.Context, leasequery.Request) (answer, error)
	refusal func(dst []byte, m dhcpv6.Message, s dhcpv6.Status, text string) ([]byte, error)
}

func (*ipv6) parse(frame []byte) (message, error) {
	six, err := dhcpv6.ParseMessage(frame)
	m := message{octets: frame, id: uint32(six.TransactionID[0])<<16 | uint32(six.TransactionID[1])<<8 | uint32(six.TransactionID[2])}
	switch six.Type {
	case dhcpv6.MessageLeasequery:
		m.kind = kindQuery
	case dhcpv6.MessageActiveLeasequery:
		m.kind = kindSubscription
	case dhcpv6.MessageStartTLS:
		m.kind = kindStartTLS
	}
	return m, err
}

func (*ipv6) describe(m message) querylog.Query { return querylog.Read(m.ipv6()) }

func (f *ipv6) begin(c *conn, m message) (answer, error) { return f.answer(c.ctx, c.request(m)) }

func (f *ipv6) refuse(dst []byte, _ net.Conn, m message, s dhcpv6.Status, text string) ([]byte, error) {
	return f.refusal(dst, m.ipv6(), s, text)
}

// ipv4 is the family of RFC 6926.
type ipv4 struct {
	engine  *leasequery.Engine
	metrics *Metrics
}

func (*ipv4) parse(frame []byte) (message, error) {
	var four dhcpv4.Message
	err := four.Parse(frame)
	m := message{octets: frame, id: four.TransactionID}
	if four.Op == dhcpv4.BootRequest && four.Type == dhcpv4.MessageBulkLeasequery {
		m.kind = kindQuery
	}
	return m, err
}

func (*ipv4) describe(m message) querylog.Query { return leasequery4.Describe(m.ipv4()) }

func (f *ipv4) begin(c *conn, m message) (answer, error) {
	a, err := leasequery4.Begin(c.ctx, f.engine, leasequery4.Request{Message: m.ipv4(), Server: f.engine.ServerIDIPv4(addressOf(c.socket.LocalAddr()).Addr()), Requestor: c.entry})
	if err != nil {
		return nil, err
	}
	return counted{a, f.metrics}, nil
}

func (f *ipv4) refuse(dst []byte, socket net.Conn, m message, s dhcpv6.Status, text string) ([]byte, error) {
	return leasequery4.Refuse(dst, leasequery4.Request{Message: m.ipv4(), Server: f.engine.ServerIDIPv4(addressOf(socket.LocalAddr()).Addr())}, s, text), nil
}

// counted is an answer of DHCPv4 that goes into the metrics when it is closed.
type counted struct {
	*leasequery4.Answer
	metrics *Metrics
}

func (a counted) Close() {
	a.Answer.Close()
	r := a.Result()
	a.metrics.queriesIPv4.WithLabelValues(leasequery4.TypeName(r.Type), r.Status.String()).Inc()
	a.metrics.leasesIPv4.WithLabelValues(leasequery4.TypeName(r.Type)).Add(float64(r.Bindings))
}
