package udp

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

func sender(n byte) datagram.Endpoint {
	return datagram.Endpoint{Addr: netip.AddrFrom4([4]byte{127, 0, 0, n})}
}

// priced is a family for the clock of synctest. A query takes as many microseconds as its id says.
type priced struct {
	family
	arrive   func() // called after each answer
	answered map[datagram.Endpoint]int
}

func (*priced) open(context.Context, []query) error { return nil }
func (*priced) alone() bool                         { return false }
func (*priced) close()                              {}
func (*priced) expect([]query)                      {}

func (p *priced) answer(q *query) {
	<-time.After(time.Duration(q.id) * time.Microsecond) // no real time passes
	p.answered[q.from]++
	p.arrive()
}

// Some senders ask for far more than there is time for. Another, who comes later, gets all its answers, and every query is answered or counted.
func TestCostlySendersLoseOnlyTheirOwnAnswers(t *testing.T) {
	for name, c := range map[string]struct{ senders, each, cost int }{"one": {1, 2000, 20_000}, "many": {30, 100, 20_000}, "hardly costly": {1, 2000, 900}} {
		s := serve(t, house(t), Config{})
		conn, err := net.ListenUDP("udp6", &net.UDPAddr{IP: net.IPv6loopback})
		errtest.Must(t, err)
		defer conn.Close()
		synctest.Test(t, func(t *testing.T) {
			a, err := newAnswerer(s.Server, conn)
			errtest.Must(t, err)
			modest, asked := sender(200), 0
			p := &priced{answered: map[datagram.Endpoint]int{}, arrive: func() {
				if asked < 40 {
					asked++
					a.room.offer(query{from: modest, id: 10, arrived: time.Now()})
				}
			}}
			a.family = p
			for n := range c.senders * c.each {
				a.room.offer(query{from: sender(byte(n % c.senders)), id: uint32(c.cost), arrived: time.Now()})
			}
			a.room.end()
			a.run()
			answered, late := 0, int(s.metric(MetricDiscarded, discardLate))
			for _, n := range p.answered {
				answered += n
			}
			if p.answered[modest] != asked || late == 0 || answered+late != asked+c.senders*c.each {
				t.Errorf("%s: the modest sender got %d of %d answers; in all %d answered and %d late", name, p.answered[modest], asked, answered, late)
			}
		})
	}
}

func TestOrderOfWaitingQueries(t *testing.T) {
	c, now := newAccounts(), time.Now()
	order := func() (ids []uint32) {
		var queries []query
		for i, n := range []byte{1, 1, 2, 2, 3} {
			queries = append(queries, query{from: sender(n), id: uint32(i), arrived: now.Add(time.Duration(i))})
		}
		c.order(queries, now)
		for _, q := range queries {
			ids = append(ids, q.id)
		}
		return ids
	}
	c.charge(sender(1).Addr, time.Second, now)
	if got, want := order(), []uint32{2, 4, 3, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("order %v, want %v", got, want)
	}
	now = now.Add(time.Minute)
	if got, want := order(), []uint32{0, 2, 4, 1, 3}; !slices.Equal(got, want) || len(c.spent) > 0 {
		t.Errorf("a minute later: order %v, want %v; %d accounts", got, want, len(c.spent))
	}
}

// Both ways into a queue: that of the reader, and that of DHCPv4 queries which need a proof.
func TestAFullQueueHasRoomForOthers(t *testing.T) {
	for _, size := range []int{300, 60_000} {
		synctest.Test(t, func(t *testing.T) {
			r := newQueryQueue(NewMetrics(nil))
			flood := func(n byte) []query {
				return slices.Repeat([]query{{from: sender(n), octets: make([]byte, size)}}, 3*loadQueries)
			}
			r.add(slices.Concat(flood(1), flood(2), []query{{from: sender(3)}}), time.Now())
			r.offer(query{from: sender(4)})
			all := r.take().questions
			if last := all[len(all)-2:]; last[0].from != sender(3) || last[1].from != sender(4) {
				t.Errorf("queries of %d octets: the last in the queue are from %v and %v", size, last[0].from, last[1].from)
			}
		})
	}
}
