package bulk

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

const (
	fleetClients = 50   // on each link
	fleetRate    = 1000 // renewals a second
	fleetSeconds = 3
)

// BenchmarkFleet measures 1,000 renewals a second, spread over 2,000 links or as many as there are subscribers. Each subscriber asks for its
// own link, or all ask for everything. The processor time is that of this process: the store, the server, and the subscribers that read. Its
// reference is one subscriber that asks for everything, and so gets as many messages as a fleet.
func BenchmarkFleet(b *testing.B) {
	for _, c := range []struct {
		subscribers int
		own         bool
	}{{1, false}, {2000, true}, {9000, true}, {100, false}} {
		b.Run(fmt.Sprintf("%d/own-link=%t", c.subscribers, c.own), func(b *testing.B) {
			for b.Loop() {
				followFleet(b, c.subscribers, c.own)
			}
		})
	}
}

func fleetRelay(link int) string { return fmt.Sprintf("2001:db8:%x::1", link+1) }

// fleetLease is the lease of the n-th client, with a transaction so many milliseconds after the first.
func fleetLease(n, links, ms int) binding.Change {
	c := lease(binding.NA, fmt.Sprintf("2001:db8:%x::1:%x", n%links+1, n/links), "client"+string(u32(uint32(n))), onRelay(fleetRelay(n%links), "relay", "port"))
	c.Binding.LastTransaction, c.Binding.Stamp = now+binding.Time(ms), uint32(1+ms/1000)
	return c
}

func followFleet(b *testing.B, subscribers int, own bool) {
	links, m := max(subscribers, 2000), newMoving()
	var all []binding.Change
	for n := range links {
		all = append(all, link(fmt.Sprint(n), []string{fmt.Sprintf("2001:db8:%x::/48", n+1)}))
	}
	for n := range links * fleetClients {
		all = append(all, fleetLease(n, links, 0))
	}
	s := serveState(b, m.put(b, 0, all...).put(b, 10_000), inClear(func(c *Config) {
		c.MaxConnections, c.MaxConnectionsPerRequestor, c.Active.MaxSubscriptions = 2*subscribers, 2*subscribers, subscribers
	}), leasequery.Config{})
	var (
		applied  [fleetRate * fleetSeconds]atomic.Int64
		renewals [len(applied)]binding.Change
		missing  sync.WaitGroup // messages
		reading  sync.WaitGroup
		sockets  []net.Conn
	)
	for n := range renewals {
		renewals[n] = fleetLease(n, links, 10_000)
	}
	all = nil
	late, memory := make([][]time.Duration, subscribers), heap()
	for n := range subscribers {
		query := subscribe(1)
		if own {
			query = subscribe(1, lq(qLink, fleetRelay(n)))
		}
		c := dialRaw(b, s)
		send(b, c, query)
		_, err := io.ReadFull(c, make([]byte, len(subscribed(1, base(0)))))
		errtest.Must(b, err)
		sockets = append(sockets, c)
		reading.Go(func() { late[n] = readFleet(c, applied[:], &missing) })
	}
	memory = heap() - memory
	if missing.Add(len(applied)); !own {
		missing.Add(len(applied) * (subscribers - 1))
	}
	cpu, begun := cpuTime(), time.Now()
	for n := range renewals {
		<-time.After(time.Until(begun.Add(time.Duration(n) * time.Second / fleetRate))) // keeps the rate of changes
		applied[n].Store(time.Now().UnixNano())
		m.put(b, 1, renewals[n])
	}
	missing.Wait()
	cpu = cpuTime() - cpu
	for _, c := range sockets {
		errtest.Must(b, c.Close())
	}
	reading.Wait()
	delays := slices.Sorted(slices.Values(slices.Concat(late...)))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(cpu.Microseconds())/float64(len(applied)), "cpu-µs/change")
	b.ReportMetric(delays[len(delays)*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(float64(memory)/float64(subscribers)/1024, "KiB/subscriber")
}

// readFleet reads messages until the connection is closed, and returns how long after its change each has come.
func readFleet(c net.Conn, applied []atomic.Int64, missing *sync.WaitGroup) (late []time.Duration) {
	in := bufio.NewReader(c)
	for {
		size, err := in.Peek(2)
		if err != nil {
			return late
		}
		frame, err := in.Peek(2 + int(binary.BigEndian.Uint16(size)))
		if err != nil {
			return late
		}
		if _, after, ok := bytes.Cut(frame, []byte("client")); ok {
			late = append(late, time.Duration(time.Now().UnixNano()-applied[binary.BigEndian.Uint32(after)].Load()))
			missing.Done()
		}
		_, _ = in.Discard(len(frame)) // these octets were peeked
	}
}
