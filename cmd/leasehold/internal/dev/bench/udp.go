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

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/udp"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

const (
	udpSubjects = 4096 // number of different leases that are asked for
	udpSockets  = 16   // number of client sockets; their different ports spread the queries over the server's sockets
	udpWindow   = 64   // queries in flight on one socket
	udpTries    = 50   // number of attempts to get the first answer; a node that was just filled may be busy
	udpEchoNote = "UDP echo in this run: the same batched I/O, as many server sockets as processors, the same client with 16 sockets, datagrams of the same sizes"
)

// measureUDP measures queries by address over UDP at one node. The reference is an echo server with the same I/O and the same datagram sizes.
func (m *benchRun) measureUDP() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	queries, err := m.udpQueries()
	if err != nil {
		return err
	}
	server, err := netip.ParseAddrPort(m.cluster.Nodes[0].LeasequeryUDP)
	if err != nil {
		return err
	}
	size, err := udpAnswerSize(m.ctx, server, queries[0])
	if err != nil {
		return err
	}
	echo, err := newUDPEcho(m.ctx, size)
	if err != nil {
		return err
	}
	defer echo.stop()
	// The node and the echo alternate twice, so that other load on the machine affects both.
	processor, err := newMeter(m.cluster.Nodes[0])
	if err != nil {
		return err
	}
	var rates, echoed samples
	for range 2 {
		for _, x := range []struct {
			server netip.AddrPort
			rates  *samples
		}{{echo.addr, &echoed}, {server, &rates}} {
			rate, err := udpFlood(m.ctx, x.server, queries, size, referenceTime)
			if err != nil {
				return err
			}
			*x.rates = append(*x.rates, rate)
		}
	}
	ours := rates.mean()
	each, err := processor.microsPerItem(2 * ours * referenceTime.Seconds())
	if err != nil {
		return err
	}
	r := row("udp", "UDP, by address, one node of three", ours, "queries/s", echoed.mean(), udpEchoNote)
	r.Noise = rates.noise(echoed)
	m.note(r.withProcessorTime(each, m.step))
	return m.udpLatency(server, echo.addr, queries, ours/2)
}

// udpLatency measures the latency of UDP queries at a steady rate. It alternates between the node and the echo server, which is the reference.
func (m *benchRun) udpLatency(server, echo netip.AddrPort, queries [][]byte, rate float64) error {
	var ours, echoed pacedTurns
	for range turns {
		q, err := udpPaced(m.ctx, server, queries, rate, referenceTime/2)
		if err != nil {
			return err
		}
		e, err := udpPaced(m.ctx, echo, queries, rate, referenceTime/2)
		if err != nil {
			return err
		}
		ours, echoed = append(ours, q), append(echoed, e)
	}
	q, e := ours.all(), echoed.all()
	note := fmt.Sprintf("UDP echo at the same rate; %.2f %% of the queries lost, %.2f %% of the echoes", 100*q.lost, 100*e.lost)
	for _, percent := range []int{50, 99} {
		name := fmt.Sprintf("UDP, by address, at half load (%s queries/s), p%d", formatNumber(rate), percent)
		m.note(row(fmt.Sprint("udp.p", percent), name, q.ms(percent), "ms", e.ms(percent), note))
	}
	return nil
}

// pacedTurns holds the results of several latency measurements that had the same query rate and the same duration.
type pacedTurns []pacedResult

func (t pacedTurns) all() (all pacedResult) {
	for _, p := range t {
		all.took, all.lost = append(all.took, p.took...), all.lost+p.lost/float64(len(t))
	}
	slices.Sort(all.took)
	return all
}

// udpQueries returns queries by address for many of the generated leases. The transaction-id of each query is its index.
func (m *benchRun) udpQueries() ([][]byte, error) {
	source, err := m.leases(m.Bindings)
	if err != nil {
		return nil, err
	}
	queries := make([][]byte, min(udpSubjects, m.filled/2))
	for i := range queries {
		b, err := encodeQuery(0, dhcpv6.QueryByAddress, dhcpv6.IAAddress{Address: source.Client(i).Address}.AppendBinary)
		if err != nil {
			return nil, err
		}
		b = b[2:] // UDP has no length in front
		b[2], b[3] = byte(i>>8), byte(i)
		queries[i] = b
	}
	return queries, nil
}

// udpAnswerSize sends a query and returns the size of the answer. It returns an error if the answer has no client data.
func udpAnswerSize(ctx context.Context, server netip.AddrPort, query []byte) (int, error) {
	c, err := newUDPClient(ctx, server)
	if err != nil {
		return 0, err
	}
	defer c.conn.Close()
	for tries := 1; ; tries++ {
		c.send(query)
		if err := c.flush(); err != nil {
			return 0, err
		}
		_, err := c.read(udpPatience)
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || tries == udpTries {
			return 0, fmt.Errorf("ask %v over UDP, %d times: %w", server, tries, err)
		}
	}
	answer := c.in.At(0).Octets
	m, err := dhcpv6.ParseMessage(answer)
	if err != nil {
		return 0, err
	}
	if _, ok := m.Options.First(dhcpv6.OptionClientData); !ok {
		return 0, errors.New("an answer over UDP tells of no client")
	}
	return len(answer), nil
}

// udpEcho is a server that answers every datagram with a datagram of a fixed size. Each answer begins with the first four octets of the request.
type udpEcho struct {
	addr  netip.AddrPort
	conns []*net.UDPConn
	group sync.WaitGroup
}

func newUDPEcho(ctx context.Context, size int) (*udpEcho, error) {
	conns, err := udp.Listen(ctx, netip.MustParseAddrPort("[::1]:0"), 0, nil)
	if err != nil {
		return nil, err
	}
	e := &udpEcho{addr: conns[0].LocalAddr().(*net.UDPAddr).AddrPort(), conns: conns}
	for _, c := range conns {
		in, err := datagram.NewReader(c)
		if err != nil {
			return nil, err
		}
		out, err := datagram.NewWriter(c)
		if err != nil {
			return nil, err
		}
		answers := make([]byte, datagram.Slots*size)
		e.group.Go(func() {
			for n, err := in.Read(); err == nil; n, err = in.Read() {
				for i := range n {
					d, answer := in.At(i), answers[i*size:][:size]
					copy(answer[:4], d.Octets)
					out.Add(datagram.Outgoing{Octets: answer, To: d.From, Local: d.Local, Interface: d.Interface})
				}
				out.Flush()
			}
		})
	}
	return e, nil
}

func (e *udpEcho) stop() {
	for _, c := range e.conns {
		c.Close()
	}
	e.group.Wait()
}

// lossCount counts queries and answers, to compute the share of lost queries.
type lossCount struct{ sent, received atomic.Int64 }

func (l *lossCount) share() float64 {
	sent := l.sent.Load()
	if sent == 0 {
		return 0
	}
	return float64(sent-l.received.Load()) / float64(sent)
}
