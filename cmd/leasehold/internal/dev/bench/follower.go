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

// follower measures how long after the acknowledgement of a change it is told of it. It reads messages by itself: what it does with them
// would else weigh on the nodes, which share the machine.
type follower struct {
	server string
	name   string // of the node
	relay  []byte // relay-id whose leases it follows; nil: all
	begin  time.Time
	want   int    // clients that it is to be told of
	run    uint16 // which feeding of the benchmark they are from

	heard   []uint64 // a bit for each client that it was told of
	count   int
	told    []told
	resumed int              // subscriptions that ended before everything was heard
	ended   error            // why the last of them did
	base    *dhcpv6.BaseTime // where to go on then
	caught  bool             // whether the newest subscription has caught up; if it has, and changes are lacking, a server did not send them
}

// told is one client that a follower of the benchmark was told of.
type told struct {
	at    time.Duration // since the begin
	batch int32
}

// reserve allocates in advance what the follower notes while a number of changes are fed. If that memory grew meanwhile, all followers would
// copy theirs at the same moment and read nothing for up to a quarter of a second, which would look like a stall of the nodes.
func (f *follower) reserve(changes int) {
	f.heard = make([]uint64, changes/64+1)
	f.told = slices.Repeat([]told{{}}, f.want)[:0] // writing makes the system map the pages now
}

// readFrame reads one message of the benchmark as it comes over TCP (RFC 5460 5.1), into b if there is room.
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

// query is the follower's ACTIVELEASEQUERY (RFC 7653 6.2.1).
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

// follow hears of changes until all that are to come have. A subscription that ends meanwhile goes on from its last base time. subscribed
// is told once.
func (f *follower) follow(ctx context.Context, subscribed func()) error {
	for {
		err := f.subscribe(ctx, subscribed)
		if err == nil {
			return nil
		}
		if f.base == nil || ctx.Err() != nil {
			return fmt.Errorf("subscriber at %s, has %d of %d clients, resumed %d times (%v), caught up now: %v: %w", f.server, f.count, f.want, f.resumed, f.ended, f.caught, errors.Join(err, context.Cause(ctx)))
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

// subscribe hears of changes on one connection. Its error says why the subscription ended before everything was heard.
func (f *follower) subscribe(ctx context.Context, subscribed func()) error {
	f.caught = f.base == nil // before, a base time says nothing of what is still to come (RFC 7653 8.4.1)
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
			f.caught = true
		}
		if m.Type == dhcpv6.MessageLeasequeryReply {
			subscribed()
		}
		if value, ok := m.Options.First(dhcpv6.OptionLQBaseTime); ok && f.caught {
			base, err := dhcpv6.ParseBaseTime(value)
			if err != nil {
				return err
			}
			f.base = &base
		}
		if data, ok := m.Options.First(dhcpv6.OptionClientData); ok {
			f.hear(dhcpv6.Options(data))
		}
	}
	return nil
}

// hear notes when a subscriber of the benchmark was told of a client, the first time.
func (f *follower) hear(client dhcpv6.Options) {
	duid, ok := client.First(dhcpv6.OptionClientID)
	run, batch, number, ours := parseFollowedDUID(duid)
	if !ok || !ours || run != f.run {
		return
	}
	place := batch*followBatch + number
	if f.heard[place/64]&(1<<(place%64)) != 0 {
		return
	}
	f.heard[place/64] |= 1 << (place % 64)
	f.count++
	f.told = append(f.told, told{time.Since(f.begin), int32(batch)})
}
