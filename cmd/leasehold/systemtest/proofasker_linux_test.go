package systemtest

import (
	"encoding/binary"
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// answer4 is the type of an answer to a DHCPLEASEQUERY (RFC 4388 6.1).
type answer4 string

const (
	answerNone       answer4 = "silence"
	answerUnassigned answer4 = "DHCPLEASEUNASSIGNED"
	answerUnknown    answer4 = "DHCPLEASEUNKNOWN"
	answerActive     answer4 = "DHCPLEASEACTIVE"
)

// proofAsker sends each query once, and waits for none. The judge sees every answer, however late it comes.
type proofAsker struct {
	socket relaySocket
	giaddr netip.Addr

	mu      sync.Mutex
	xid     uint32
	open    map[uint32]proofQuery
	answers map[answer4]int
}

type proofQuery struct {
	node    string
	address netip.Addr // invalid in a query by MAC address
	client  uint32
	sent    time.Time
	answer  chan answer4 // gets the answer when it is judged
	came    *atomic.Bool // set before that: the judge may have to wait for a database
}

func newProofAsker(t testing.TB, h *netlab.Host, book *leaseBook) *proofAsker {
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait) // after the socket is closed
	a := &proofAsker{socket: newRelaySocket(t, h, netip.AddrPortFrom(h.Addr4, 67)), giaddr: h.Addr4, open: map[uint32]proofQuery{}, answers: map[answer4]int{}}
	growReadBuffer(t, a.socket.PacketConn.(*net.UDPConn))
	types := map[dhcpv4.MessageType]answer4{11: answerUnassigned, 12: answerUnknown, 13: answerActive}
	judgements := make(chan func(), 1<<16)
	reader.Go(func() {
		for judge := range judgements {
			judge()
		}
	})
	reader.Go(func() {
		defer close(judgements)
		for packet := make([]byte, 1500); ; {
			n, _, err := a.socket.ReadFrom(packet)
			if err != nil {
				return
			}
			m, err := dhcpv4.FromBytes(packet[:n])
			if err != nil || types[m.MessageType()] == "" {
				t.Errorf("a node sent %x: %v", packet[:n], err)
				continue
			}
			answer, xid := types[m.MessageType()], binary.BigEndian.Uint32(m.TransactionID[:])
			a.mu.Lock()
			q, ok := a.open[xid]
			delete(a.open, xid)
			a.answers[answer]++
			a.mu.Unlock()
			if !ok {
				continue
			}
			q.came.Store(true)
			judgements <- func() {
				book.noteAnswer(q, answer)
				q.answer <- answer
			}
		}
	})
	return a
}

// growReadBuffer makes room for all answers that one look sets free. An answer that the kernel drops would escape the judge.
func growReadBuffer(t testing.TB, conn *net.UDPConn) {
	const octets = 8 << 20
	errtest.Must(t, conn.SetReadBuffer(octets))
	raw, err := conn.SyscallConn()
	errtest.Must(t, err)
	errtest.Must(t, raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUFFORCE, octets) // beyond the machine's limit, where that is allowed
	}))
}

func (a *proofAsker) byAddress(n *nsNode, address netip.Addr) proofQuery {
	return a.ask(n, requestor4.Query{Address: address}, 0)
}

func (a *proofAsker) byMAC(n *nsNode, client uint32) proofQuery {
	return a.ask(n, requestor4.Query{MAC: proofMAC(client)}, client)
}

func (a *proofAsker) ask(n *nsNode, q requestor4.Query, client uint32) proofQuery {
	asked := proofQuery{n.Name, q.Address, client, time.Now(), make(chan answer4, 1), new(atomic.Bool)}
	a.mu.Lock()
	a.xid++
	xid := a.xid
	delete(a.open, xid-1<<16) // no answer comes so late
	a.open[xid] = asked
	a.mu.Unlock()
	_, _ = a.socket.WriteTo(q.AppendUDP(nil, xid, a.giaddr), &net.UDPAddr{IP: n.Host.Addr4.AsSlice(), Port: 67}) // then no answer comes
	return asked
}

// counts returns how many queries have had each answer.
func (a *proofAsker) counts() map[answer4]int {
	a.mu.Lock()
	defer a.mu.Unlock()
	counts := maps.Clone(a.answers)
	counts[answerNone] = int(a.xid) - counts[answerActive] - counts[answerUnassigned] - counts[answerUnknown]
	return counts
}

// answerWithin returns the judged answer, if it has come in time. On a busy machine the judge may be far behind, and that is no silence.
func answerWithin(q proofQuery, patience time.Duration) answer4 {
	select {
	case a := <-q.answer:
		return a
	case <-time.After(patience): // silence is an answer that only time can show
		if q.came.Load() {
			return <-q.answer
		}
		return answerNone
	}
}
