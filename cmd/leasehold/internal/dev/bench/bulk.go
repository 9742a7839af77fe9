package bench

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// requestorID returns the DUID with which the benchmark sends queries.
func requestorID() dhcpv6.ClientID { return dhcpv6.ClientID("\x00\x02\x00\x00\x7e\xd9ladder") }

// encodeQuery returns a LEASEQUERY message, framed for TCP. subject appends the query's options.
func encodeQuery(id byte, kind dhcpv6.QueryType, subject func([]byte) ([]byte, error)) ([]byte, error) {
	options, err := subject(nil)
	if err != nil {
		return nil, err
	}
	body, err := requestorID().AppendBinary(nil)
	if err == nil {
		body, err = dhcpv6.LQQuery{Type: kind, LinkAddress: netip.IPv6Unspecified(), Options: options}.AppendBinary(body)
	}
	if err != nil {
		return nil, err
	}
	return dhcpv6.AppendFrame(nil, dhcpv6.Message{Type: dhcpv6.MessageLeasequery, TransactionID: dhcpv6.TransactionID{0, 0, id}, Options: body})
}

// streamTotals holds the size and the duration of a series of bulk answers.
type streamTotals struct {
	messages, octets int
	took             time.Duration
}

// readAnswer reads frames until LEASEQUERY-DONE, and adds those with client data to s.
func readAnswer(r *bufio.Reader, s *streamTotals) error {
	for {
		head, err := r.Peek(3)
		if err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		n, kind := int(binary.BigEndian.Uint16(head)), dhcpv6.MessageType(head[2])
		if _, err := r.Discard(2 + n); err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		if kind == dhcpv6.MessageLeasequeryDone {
			if n != 4 {
				return errors.New("answer ended with a status")
			}
			return nil
		}
		s.messages++
		s.octets += n
	}
}

// dialer makes a connection to a server.
type dialer func(ctx context.Context, server string) (net.Conn, error)

// dialClear connects to the server that is measured, without TLS.
func dialClear(ctx context.Context, server string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", server)
}

// streamRelays sends bulk queries on one connection for the given duration, for one relay after the other.
func streamRelays(ctx context.Context, dial dialer, server string, relays [][]byte, during time.Duration) (s streamTotals, err error) {
	conn, err := dial(ctx, server)
	if err != nil {
		return s, fmt.Errorf("stream: %w", err)
	}
	defer conn.Close()
	r := bufio.NewReaderSize(conn, 256<<10)
	begin := time.Now()
	for i := 0; time.Since(begin) < during && ctx.Err() == nil; i++ {
		query, err := encodeQuery(byte(i), dhcpv6.QueryByRelayID, dhcpv6.RelayID(relays[i%len(relays)]).AppendBinary)
		if err != nil {
			return s, err
		}
		if _, err := conn.Write(query); err != nil {
			return s, fmt.Errorf("stream: %w", err)
		}
		if err := readAnswer(r, &s); err != nil {
			return s, err
		}
	}
	s.took = time.Since(begin)
	return s, ctx.Err()
}

// measureOneLease measures the latency of queries for one address on an open connection.
func measureOneLease(ctx context.Context, server string, address netip.Addr, n int) (quantiles, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", server)
	if err != nil {
		return quantiles{}, fmt.Errorf("ask for one lease: %w", err)
	}
	defer conn.Close()
	query, err := encodeQuery(1, dhcpv6.QueryByAddress, dhcpv6.IAAddress{Address: address}.AppendBinary)
	if err != nil {
		return quantiles{}, err
	}
	r := bufio.NewReader(conn)
	return timeCalls(n, func() error {
		if _, err := conn.Write(query); err != nil {
			return err
		}
		var s streamTotals
		if err := readAnswer(r, &s); err != nil {
			return err
		}
		if s.messages != 1 {
			return fmt.Errorf("%d messages with client data, want 1", s.messages)
		}
		return nil
	})
}

// relayIDs returns the relay-ids of the generated leases.
func (m *benchRun) relayIDs() ([][]byte, error) {
	source, err := m.leases(m.Bindings)
	if err != nil {
		return nil, err
	}
	ids := make([][]byte, m.Relays)
	for i := range ids {
		ids[i] = source.Relay(i).ID
	}
	return ids, nil
}

// measureBulk measures bulk answers by relay-id on one connection: first long answers for a few relays, then short answers for many.
func (m *benchRun) measureBulk() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	relays, err := m.relayIDs()
	if err != nil {
		return err
	}
	octets, err := m.measureBulkRow(row("bulk", "bulk answer, one connection, messages", 0, "messages/s", 0, "pre-encoded frames of the same size over loopback"), relays,
		func(s streamTotals) (float64, error) {
			return loopbackCeiling(s.octets/max(1, s.messages), referenceTime/turns)
		})
	if err != nil {
		return err
	}
	m.note(row("bulk.bindings", "bulk answer, one connection, two bindings a client", 2*findRow(m.rows, "bulk").Value, "bindings/s", 0, ""))
	m.note(row("bulk.octets", "size of a message with one client", octets, "octets", 0, ""))
	if err := m.feedCrowd(); err != nil {
		return err
	}
	few := make([][]byte, m.crowd.relays)
	for i := range few {
		few[i] = m.crowd.id(i)
	}
	query, err := encodeQuery(1, dhcpv6.QueryByRelayID, dhcpv6.RelayID(few[0]).AppendBinary)
	if err != nil {
		return err
	}
	prepared, err := recordAnswer(m.ctx, m.cluster.Nodes[0].LeasequeryTCP, query)
	if err != nil {
		return err
	}
	reference, err := newPreparedServer(prepared)
	if err != nil {
		return err
	}
	defer reference.stop()
	name := fmt.Sprintf("short bulk answers of %d clients, one after the other, messages", m.crowd.clients)
	_, err = m.measureBulkRow(row("bulk.short", name, 0, "messages/s", 0, "a server that sends a prepared answer"), few, func(streamTotals) (float64, error) {
		s, err := streamRelays(m.ctx, dialClear, reference.listener.Addr().String(), few, referenceTime/turns)
		return float64(s.messages) / s.took.Seconds(), err
	})
	return err
}

// measureBulkRow measures how fast a node answers queries by relay-id, alternating with the function reference. It records the result under the key
// and the name of r, and returns the mean size of a message in octets.
func (m *benchRun) measureBulkRow(r Row, relays [][]byte, reference func(streamTotals) (float64, error)) (octets float64, err error) {
	server := m.cluster.Nodes[0]
	processor, err := newMeter(server)
	if err != nil {
		return 0, err
	}
	var ours, theirs samples
	var all streamTotals
	for range turns {
		s, err := streamRelays(m.ctx, dialClear, server.LeasequeryTCP, relays, streamTime/turns)
		if err != nil {
			return 0, err
		}
		c, err := reference(s)
		if err != nil {
			return 0, err
		}
		ours, theirs = append(ours, float64(s.messages)/s.took.Seconds()), append(theirs, c)
		all.messages, all.octets = all.messages+s.messages, all.octets+s.octets
	}
	each, err := processor.microsPerItem(float64(all.messages))
	if err != nil {
		return 0, err
	}
	r = row(r.Key, r.Name, ours.mean(), r.Unit, theirs.mean(), r.Note)
	r.Noise = ours.noise(theirs)
	m.note(r.withProcessorTime(each, m.step))
	return float64(all.octets) / float64(max(1, all.messages)), nil
}

// measureLatency measures bulk answers with one lease on an open connection.
func (m *benchRun) measureLatency() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	source, err := m.leases(m.Bindings)
	if err != nil {
		return err
	}
	return m.inTurns(func() ([]Row, error) { return m.latencyTurn(source.Client(1).Address) })
}

func (m *benchRun) latencyTurn(address netip.Addr) ([]Row, error) {
	echo, err := echoLatency(echoes)
	if err != nil {
		return nil, err
	}
	server := m.cluster.Nodes[0]
	processor, err := newMeter(server)
	if err != nil {
		return nil, err
	}
	q, err := measureOneLease(m.ctx, server.LeasequeryTCP, address, echoes)
	if err != nil {
		return nil, err
	}
	each, err := processor.microsPerItem(echoes + echoes/10)
	return []Row{
		row("latency.p50", "bulk answer to one lease, connection open, p50", ms(q.p50), "ms", ms(echo.p50), "loopback echo, p50").withProcessorTime(each, m.step),
		row("latency.p99", "bulk answer to one lease, connection open, p99", ms(q.p99), "ms", ms(echo.p99), "loopback echo, p99"),
	}, err
}
