package bench

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// crowdRelays is how many relays restart at once, as in a regional outage. The number is higher than the nodes' connection limit.
const crowdRelays = 900

// restartResult holds the measurements of relays that restarted together.
type restartResult struct {
	took    []time.Duration // time until each relay had its whole answer, sorted
	refused int             // number of connections that a server closed without an answer; the relay then tried again
	gaveUp  int             // number of relays that had no answer after all their attempts
}

func (r *restartResult) quantile(percent int) time.Duration { return percentile(r.took, percent) }

// measureRelays lets many relays ask for their leases at the same moment, each on a new connection, and measures how long they wait.
func (m *benchRun) measureRelays() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	if err := m.feedCrowd(); err != nil {
		return err
	}
	queries, err := m.crowd.queries()
	if err != nil {
		return err
	}
	prepared, err := recordAnswer(m.ctx, m.cluster.Nodes[0].LeasequeryTCP, queries[0])
	if err != nil {
		return err
	}
	reference, err := newPreparedServer(prepared)
	if err != nil {
		return err
	}
	defer reference.stop()
	return m.inTurns(func() ([]Row, error) { return m.relaysTurn(reference.listener.Addr().String(), queries) })
}

// queries returns what each relay of the crowd asks after a restart.
func (c crowd) queries() (queries [][]byte, err error) {
	queries = make([][]byte, c.relays)
	for i := range queries {
		if queries[i], err = encodeQuery(1, dhcpv6.QueryByRelayID, dhcpv6.RelayID(c.id(i)).AppendBinary); err != nil {
			return nil, err
		}
	}
	return queries, nil
}

// relaysTurn measures one simultaneous restart of all relays against the nodes. For comparison, the relays first ask the prepared server whose
// address is in reference.
func (m *benchRun) relaysTurn(reference string, queries [][]byte) ([]Row, error) {
	theirs, err := restartTogether(m.ctx, []string{reference}, queries, m.crowd.clients)
	if err != nil {
		return nil, err
	}
	processor, err := newMeter(m.cluster.Nodes...)
	if err != nil {
		return nil, err
	}
	ours, err := m.restartCrowd(queries, m.crowd.clients)
	if err != nil {
		return nil, err
	}
	each, err := processor.microsPerItem(float64(len(queries)))
	if err != nil {
		return nil, err
	}
	note := fmt.Sprintf("a server that sends a prepared answer; %d connections to the nodes were closed without an answer and tried again", ours.refused)
	name := fmt.Sprintf("%d relays of %d clients restart at once", len(queries), m.crowd.clients)
	return []Row{
		row("relays.last", name+", until the last has its answer", ms(ours.quantile(100)), "ms", ms(theirs.quantile(100)), note).withProcessorTime(each, m.step),
		row("relays.p50", name+", p50", ms(ours.quantile(50)), "ms", ms(theirs.quantile(50)), note),
		row("relays.p99", name+", p99", ms(ours.quantile(99)), "ms", ms(theirs.quantile(99)), note),
	}, nil
}

// restartTogether sends all queries at the same moment, each on its own connection, spread evenly over the servers. A relay that is refused
// asks the next server. After it has tried all servers it waits, as requestor.QueryAny does.
func restartTogether(ctx context.Context, servers []string, queries [][]byte, clients int) (r restartResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	start := make(chan struct{})
	var begin time.Time
	for i, query := range queries {
		all.Go(func() {
			<-start
			refused, answered := askUntilAnswered(ctx, servers, i, query, clients)
			took := time.Since(begin)
			mu.Lock()
			defer mu.Unlock()
			r.refused += refused
			if !answered {
				r.gaveUp++
				return
			}
			r.took = append(r.took, took)
		})
	}
	begin = time.Now()
	close(start)
	all.Wait()
	slices.Sort(r.took)
	if len(r.took) == 0 {
		err = errors.New("no relay had an answer")
	}
	return r, err
}

func askUntilAnswered(ctx context.Context, servers []string, first int, query []byte, clients int) (refused int, answered bool) {
	wait := requestor.DefaultMinBackoff
	for round := range requestor.DefaultRounds {
		for i := range servers {
			var s streamTotals
			if err := askOnce(ctx, servers[(first+i)%len(servers)], query, &s); err == nil && s.messages == clients {
				return refused, true
			}
			refused++
		}
		if round == requestor.DefaultRounds-1 {
			break
		}
		pause := time.NewTimer(wait*9/10 + rand.N(wait/5))
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
		pause.Stop()
		wait = min(2*wait, requestor.DefaultMaxBackoff)
	}
	return refused, false
}

// askOnce sends one query on a new connection, and adds the size of the answer to s.
func askOnce(ctx context.Context, server string, query []byte, s *streamTotals) error {
	conn, err := dialClear(ctx, server)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(query); err != nil {
		return err
	}
	return readAnswer(bufio.NewReaderSize(conn, 16<<10), s)
}

// recordAnswer sends a query and returns the octets of the whole answer, so that a preparedServer can repeat them.
func recordAnswer(ctx context.Context, server string, query []byte) ([]byte, error) {
	conn, err := dialClear(ctx, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := conn.Write(query); err != nil {
		return nil, err
	}
	var octets bytes.Buffer
	var s streamTotals
	if err := readAnswer(bufio.NewReader(io.TeeReader(conn, &octets)), &s); err != nil {
		return nil, err
	}
	return octets.Bytes(), nil
}

// preparedServer answers every query with the same prepared octets. No real server can be faster.
type preparedServer struct {
	listener net.Listener
	all      sync.WaitGroup
}

func newPreparedServer(answer []byte) (*preparedServer, error) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return nil, fmt.Errorf("reference for many relays: %w", err)
	}
	p := &preparedServer{listener: l}
	p.all.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			p.all.Go(func() {
				defer conn.Close()
				for b, err := readFrame(conn, nil); err == nil; b, err = readFrame(conn, b) {
					if _, err := conn.Write(answer); err != nil {
						return // a relay that leaves early asks again, and counts it
					}
				}
			})
		}
	})
	return p, nil
}

func (p *preparedServer) stop() {
	p.listener.Close()
	p.all.Wait()
}
