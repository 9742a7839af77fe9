package bench

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// follower is a subscriber that records when each change arrives. It parses only what it needs of each message, because more work would slow
// the nodes, which share the machine.
type follower struct {
	server string
	name   string // name of the node
	relay  []byte // the relay-id to subscribe to; nil subscribes to all leases
	begin  time.Time
	want   int    // number of clients that the subscriber must receive
	run    uint16 // number of the call of benchRun.follow that feeds these clients; clients of other calls are ignored

	seen     []uint64 // a bit for each client that has arrived
	count    int
	arrivals []arrival
	resumed  int              // number of subscriptions that ended before all clients had arrived
	ended    error            // why the last subscription ended
	base     *dhcpv6.BaseTime // where the next subscription resumes
	caughtUp bool             // whether the current subscription has finished its catch-up; if changes are missing then, the server has not sent them
}

// arrival records when a follower received a client.
type arrival struct {
	at    time.Duration // time since follower.begin
	batch int32
}

// reserve allocates the memory for recording the given number of changes. If the slices grew during the measurement, all followers would copy
// them at the same moment and read nothing for up to a quarter of a second. That would look like a stall of the nodes.
func (f *follower) reserve(changes int) {
	f.seen = make([]uint64, changes/64+1)
	f.arrivals = slices.Repeat([]arrival{{}}, f.want)[:0] // writing makes the system map the pages now
}

// readFrame reads one length-prefixed message from a TCP stream (RFC 5460 5.1). It reuses the buffer b if b is large enough.
func readFrame(r io.Reader, b []byte) ([]byte, error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return b, err
	}
	n := int(binary.BigEndian.Uint16(head[:]))
	if cap(b) < n {
		b = make([]byte, n)
	}
	b = b[:n]
	_, err := io.ReadFull(r, b)
	return b, err
}

// query returns the subscriber's ACTIVELEASEQUERY message, framed for TCP (RFC 7653 6.2.1).
func (f *follower) query() ([]byte, error) {
	options, err := requestorID().AppendBinary(nil)
	if err == nil && f.relay != nil {
		var subject []byte
		if subject, err = dhcpv6.RelayID(f.relay).AppendBinary(nil); err == nil {
			options, err = dhcpv6.LQQuery{Type: dhcpv6.QueryByRelayID, LinkAddress: netip.IPv6Unspecified(), Options: subject}.AppendBinary(options)
		}
	}
	if err == nil && f.base != nil {
		options, err = dhcpv6.StartTime(*f.base).AppendBinary(options)
	}
	if err != nil {
		return nil, err
	}
	return dhcpv6.AppendFrame(nil, dhcpv6.Message{Type: dhcpv6.MessageActiveLeasequery, TransactionID: dhcpv6.TransactionID{0, 0, 1}, Options: options})
}

// follow receives changes until all expected clients have arrived. If a subscription ends earlier, follow resumes it from the last base time.
// It calls subscribed once, when the first subscription is accepted.
func (f *follower) follow(ctx context.Context, subscribed func()) error {
	for {
		err := f.subscribe(ctx, subscribed)
		if err == nil {
			return nil
		}
		if f.base == nil || ctx.Err() != nil {
			return fmt.Errorf("subscriber at %s, has %d of %d clients, resumed %d times (%v), caught up now: %v: %w", f.server, f.count, f.want, f.resumed, f.ended, f.caughtUp, errors.Join(err, context.Cause(ctx)))
		}
		f.resumed, f.ended = f.resumed+1, err
		subscribed = func() {}
		pause := time.NewTimer(100 * time.Millisecond)
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
		pause.Stop()
	}
}

// subscribe receives changes on one connection. It returns an error if the subscription ends before all clients have arrived.
func (f *follower) subscribe(ctx context.Context, subscribed func()) error {
	f.caughtUp = f.base == nil // a base time is no safe point to resume from until the catch-up is complete (RFC 7653 8.4.1)
	query, err := f.query()
	if err != nil {
		return err
	}
	conn, err := dialClear(ctx, f.server)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(query); err != nil {
		return err
	}
	r, buf := bufio.NewReaderSize(conn, 64<<10), make([]byte, 0, 1024)
	for f.count < f.want {
		if buf, err = readFrame(r, buf); err != nil {
			return err
		}
		m, err := dhcpv6.ParseMessage(buf)
		if err != nil {
			return err
		}
		if value, ok := m.Options.First(dhcpv6.OptionStatusCode); ok {
			if status, err := dhcpv6.ParseStatusCode(value); err != nil || status.Status != dhcpv6.StatusCatchUpComplete {
				return errors.Join(fmt.Errorf("%v with status %v: %s", m.Type, status.Status, status.Text), err)
			}
			f.caughtUp = true
		}
		if m.Type == dhcpv6.MessageLeasequeryReply {
			subscribed()
		}
		if value, ok := m.Options.First(dhcpv6.OptionLQBaseTime); ok && f.caughtUp {
			base, err := dhcpv6.ParseBaseTime(value)
			if err != nil {
				return err
			}
			f.base = &base
		}
		if data, ok := m.Options.First(dhcpv6.OptionClientData); ok {
			f.recordArrival(dhcpv6.Options(data))
		}
	}
	return nil
}

// recordArrival records the time at which a client first arrives.
func (f *follower) recordArrival(client dhcpv6.Options) {
	duid, ok := client.First(dhcpv6.OptionClientID)
	run, batch, number, ours := parseFollowedDUID(duid)
	if !ok || !ours || run != f.run {
		return
	}
	place := batch*followBatch + number
	if f.seen[place/64]&(1<<(place%64)) != 0 {
		return
	}
	f.seen[place/64] |= 1 << (place % 64)
	f.count++
	f.arrivals = append(f.arrivals, arrival{time.Since(f.begin), int32(batch)})
}
