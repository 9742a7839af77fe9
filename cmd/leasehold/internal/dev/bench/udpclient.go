package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// udpPatience is how long a client waits for an answer before the query counts as lost.
const udpPatience = 200 * time.Millisecond

// udpReceiveBuffer is SO_RCVBUF of a client, in octets. It must hold the answers that arrive while the client is not scheduled.
const udpReceiveBuffer = 4 << 20

// udpClient sends queries to one server from one socket. It sends many queries with one system call.
type udpClient struct {
	conn *net.UDPConn
	in   *datagram.Reader
	out  *datagram.Writer
	to   datagram.Endpoint
}

func newUDPClient(ctx context.Context, server netip.AddrPort) (*udpClient, error) {
	p, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp6", "[::1]:0")
	if err != nil {
		return nil, fmt.Errorf("ask over UDP: %w", err)
	}
	return udpClientOn(p.(*net.UDPConn), server)
}

// udpClientOn returns a client that uses the socket conn. It closes conn if it fails.
func udpClientOn(conn *net.UDPConn, server netip.AddrPort) (_ *udpClient, err error) {
	c := &udpClient{conn: conn, to: datagram.Endpoint{Addr: server.Addr(), Port: server.Port()}}
	if err = c.conn.SetReadBuffer(udpReceiveBuffer); err == nil {
		c.in, err = datagram.NewReader(c.conn)
	}
	if err == nil {
		c.out, err = datagram.NewWriter(c.conn)
	}
	if err != nil {
		return nil, errors.Join(err, c.conn.Close())
	}
	return c, nil
}

// send queues a query for the next flush, and reports whether the queue is now full.
func (c *udpClient) send(query []byte) (full bool) {
	return c.out.Add(datagram.Outgoing{Octets: query, To: c.to, Local: netip.IPv6Unspecified()})
}

func (c *udpClient) flush() error {
	if _, _, lost, err := c.out.Flush(); lost > 0 {
		return fmt.Errorf("ask over UDP: %d queries not sent: %w", lost, err)
	}
	return nil
}

func (c *udpClient) read(patience time.Duration) (int, error) {
	if err := c.conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return 0, err
	}
	return c.in.Read()
}

// udpFlood measures throughput. For the given duration it keeps enough queries in flight to load all sockets of the server, and it returns the
// answers per second. size is the usual size of an answer. An answer of less than half that size has only a status, and is an error.
func udpFlood(ctx context.Context, server netip.AddrPort, queries [][]byte, size int, during time.Duration) (rate float64, err error) {
	var answers atomic.Int64
	errs := make(chan error, udpSockets)
	end := time.Now().Add(during)
	for i := range udpSockets {
		go func() {
			n, err := udpFloodOne(ctx, server, queries[i*len(queries)/udpSockets:], size, end)
			answers.Add(n)
			errs <- err
		}()
	}
	for range udpSockets {
		err = errors.Join(err, <-errs)
	}
	return float64(answers.Load()) / during.Seconds(), errors.Join(err, ctx.Err())
}

func udpFloodOne(ctx context.Context, server netip.AddrPort, queries [][]byte, size int, end time.Time) (answers int64, err error) {
	c, err := newUDPClient(ctx, server)
	if err != nil {
		return 0, err
	}
	defer c.conn.Close()
	return c.flood(ctx, queries, func(answer []byte) bool { return len(answer) >= size/2 }, end)
}

// flood keeps udpWindow queries in flight until the deadline end, and returns the number of answers. The function found reports whether an answer
// has client data. flood returns an error if any answer has no client data.
func (c *udpClient) flood(ctx context.Context, queries [][]byte, found func([]byte) bool, end time.Time) (answers int64, err error) {
	next, empty, more := 0, 0, udpWindow
	for time.Now().Before(end) && ctx.Err() == nil {
		for range more {
			c.send(queries[next%len(queries)])
			next++
		}
		if err := c.flush(); err != nil {
			return answers, err
		}
		n, err := c.read(udpPatience)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			more = udpWindow // all that were under way are lost
			continue
		}
		if err != nil {
			return answers, err
		}
		for i := range n {
			if !found(c.in.At(i).Octets) {
				empty++
			}
		}
		answers += int64(n)
		more = n
	}
	// Read the remaining answers, so that they do not delay the next measurement. A timeout means that they are lost.
	for open := udpWindow - more; open > 0; {
		n, err := c.read(udpPatience)
		if err != nil {
			break
		}
		open -= n
	}
	if empty > 0 {
		return answers, fmt.Errorf("%d answers over UDP have no client", empty)
	}
	return answers, nil
}

// pacedResult holds the latencies of queries that were sent at a steady rate.
type pacedResult struct {
	took []time.Duration // sorted
	lost float64         // share of the queries that got no answer
}

// ms returns a percentile of the latencies, in milliseconds.
func (p pacedResult) ms(percent int) float64 { return ms(percentile(p.took, percent)) }

// udpPaced measures latency. It sends queries at a steady rate without waiting for answers, and measures the time until each answer is read.
func udpPaced(ctx context.Context, server netip.AddrPort, queries [][]byte, rate float64, during time.Duration) (p pacedResult, err error) {
	const sockets = 4
	var all []time.Duration
	var mu sync.Mutex
	var lost lossCount
	errs := make(chan error, sockets)
	for range sockets {
		go func() {
			took, err := udpPacedOne(ctx, server, queries, rate/sockets, during, &lost)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, took...)
			errs <- err
		}()
	}
	for range sockets {
		err = errors.Join(err, <-errs)
	}
	if err == nil && len(all) == 0 {
		err = errors.New("no answers over UDP")
	}
	if err != nil {
		return p, err
	}
	slices.Sort(all)
	return pacedResult{all, lost.share()}, ctx.Err()
}

func udpPacedOne(ctx context.Context, server netip.AddrPort, queries [][]byte, rate float64, during time.Duration, lost *lossCount) (took []time.Duration, err error) {
	c, err := newUDPClient(ctx, server)
	if err != nil {
		return nil, err
	}
	took = make([]time.Duration, 0, int(rate*during.Seconds())+udpWindow) // growing the slice would delay the reading
	begin := time.Now()
	var sentAt [1 << 16]atomic.Int64 // by transaction-id, which is the query's index
	read := make(chan error, 1)
	go func() {
		for {
			n, err := c.read(during + udpPatience)
			if err != nil {
				read <- err
				return
			}
			now := time.Since(begin)
			for i := range n {
				if b := c.in.At(i).Octets; len(b) > 3 {
					lost.received.Add(1)
					took = append(took, now-time.Duration(sentAt[int(b[2])<<8|int(b[3])].Load()))
				}
			}
		}
	}()
	err = udpPace(ctx, c, queries, rate, during, begin, &sentAt, lost)
	late := time.NewTimer(udpPatience)
	<-late.C
	err = errors.Join(err, c.conn.Close())
	if ended := <-read; !errors.Is(ended, net.ErrClosed) && !errors.Is(ended, os.ErrDeadlineExceeded) {
		err = errors.Join(err, ended)
	}
	return took, err
}

// udpPace sends the queries at the given rate, in one burst each millisecond.
func udpPace(ctx context.Context, c *udpClient, queries [][]byte, rate float64, during time.Duration, begin time.Time, sentAt *[1 << 16]atomic.Int64, lost *lossCount) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for sent := 0; time.Since(begin) < during && ctx.Err() == nil; <-tick.C {
		for due := int(rate * time.Since(begin).Seconds()); sent < due; {
			for range min(due-sent, udpWindow) {
				sentAt[sent%len(queries)].Store(int64(time.Since(begin)))
				c.send(queries[sent%len(queries)])
				sent++
				lost.sent.Add(1)
			}
			if err := c.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}
