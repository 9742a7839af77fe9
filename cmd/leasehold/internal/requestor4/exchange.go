package requestor4

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// QueryTCP sends a query to servers, as requestor.QueryAny does. The servers are given as host or host:port. The callback each gets every
// DHCPLEASEACTIVE and DHCPLEASEUNASSIGNED of the first complete answer. A message is valid only during that call. A *requestor.StatusError has
// the DHCPv6 status code with the same name as the DHCPv4 status.
func QueryTCP(ctx context.Context, servers []string, config requestor.Config, q Query, each func(*dhcpv4.Message) error) error {
	return raceServers(ctx, servers, config, each, func(ctx context.Context, server string, heard func(), found func([]byte) error) error {
		dialer := net.Dialer{Timeout: cmp.Or(config.DialTimeout, requestor.DefaultDialTimeout),
			KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 5}}
		dial := config.Dial
		if dial == nil {
			dial = func(ctx context.Context, server string) (net.Conn, error) {
				return dialer.DialContext(ctx, "tcp4", server)
			}
		}
		conn, err := dial(ctx, server)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if tcp, ok := conn.(*net.TCPConn); ok && config.ReceiveBuffer > 0 {
			if err := tcp.SetReadBuffer(config.ReceiveBuffer); err != nil {
				return err
			}
		}
		xid := rand.Uint32()
		if _, err := conn.Write(q.AppendTCP(nil, xid)); err != nil {
			return fmt.Errorf("send the query: %w", err)
		}
		in := timeoutReader{conn, cmp.Or(config.DataTimeout, requestor.DefaultDataTimeout), heard}
		return ReadAnswer(bufio.NewReaderSize(in, 2*dhcpv4.MaxFrame), xid, found)
	})
}

func raceServers(ctx context.Context, servers []string, config requestor.Config, each func(*dhcpv4.Message) error, ask requestor.Exchange) error {
	servers, err := withPorts(servers)
	if err != nil {
		return err
	}
	config.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	}
	var m dhcpv4.Message
	return requestor.Race(ctx, servers, config, ask, func(message []byte) error {
		if err := m.Parse(message); err != nil {
			return err
		}
		return each(&m)
	})
}

// timeoutReader reads from a server, and fails if the server is silent for longer than BULK_LQ_DATA_TIMEOUT (RFC 6926 7.3).
type timeoutReader struct {
	conn    net.Conn
	timeout time.Duration
	heard   func()
}

func (r timeoutReader) Read(b []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(r.timeout)); err != nil {
		return 0, err
	}
	n, err := r.conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return n, fmt.Errorf("%w for %v", requestor.ErrStalled, r.timeout)
	}
	r.heard()
	return n, err
}

// ReadAnswer reads the answer to the one query that runs on a connection, up to DHCPLEASEQUERYDONE (RFC 6926 7.3), and calls found with
// each message before that. The buffer of r must have dhcpv4.MaxFrame octets.
func ReadAnswer(r *bufio.Reader, xid uint32, found func(message []byte) error) error {
	var m dhcpv4.Message
	for first := true; ; first = false {
		frame, err := dhcpv4.ReadFrame(r)
		switch {
		case first && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)):
			return requestor.ErrTurnedAway
		case err != nil:
			return fmt.Errorf("%w: %w", requestor.ErrIncomplete, err)
		}
		switch err := m.Parse(frame); {
		case err != nil:
			return fmt.Errorf("%w: %w", requestor.ErrProtocol, err)
		case m.TransactionID != xid:
			return fmt.Errorf("%w: it has the xid of another query", requestor.ErrProtocol)
		case m.Type == dhcpv4.MessageLeasequeryDone:
			return statusOf(&m, !first)
		case m.Type != dhcpv4.MessageLeaseActive && m.Type != dhcpv4.MessageLeaseUnassigned:
			return fmt.Errorf("%w: it has %v", requestor.ErrProtocol, m.Type)
		}
		if err := found(frame); err != nil {
			return err
		}
	}
}

// statusOf returns the error that DHCPLEASEQUERYDONE reports, or nil.
func statusOf(done *dhcpv4.Message, partial bool) error {
	status, text := done.Options.Status(nil)
	e := &requestor.StatusError{Status: dhcpv6.StatusUnspecFail, Text: strings.ToValidUTF8(string(text), "?"), Partial: partial}
	switch status {
	case dhcpv4.StatusSuccess:
		return nil
	case dhcpv4.StatusQueryTerminated:
		e.Status = dhcpv6.StatusQueryTerminated
	case dhcpv4.StatusMalformedQuery:
		e.Status = dhcpv6.StatusMalformedQuery
	case dhcpv4.StatusNotAllowed:
		e.Status = dhcpv6.StatusNotAllowed
	}
	return e
}
