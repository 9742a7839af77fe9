package growth

import (
	"container/heap"
	"math/rand/v2"
	"slices"
	"time"
)

// Outage describes relays that restart together and ask the nodes for their leases, each on a connection of its own.
type Outage struct {
	Relays      int
	Nodes       int
	Connections int           // that a node accepts at the same time (bulk.max_connections)
	Cores       float64       // of a node
	Work        time.Duration // processor time of a node for one relay's whole answer
	Least       time.Duration // that an answer takes on an idle node
	Spread      time.Duration // over which the relays begin, one after the other; 0: all at the same moment
	Patience    Patience
}

// Patience is how a relay tries again when a node closes its connection without an answer. It asks the next node immediately, and pauses when it has
// asked all of them.
type Patience struct {
	Rounds      int           // after asking all nodes this many times, it gives up
	Pause, Most time.Duration // the first pause, which doubles up to the most
}

// Result is how an outage ended.
type Result struct {
	Last    time.Duration // until the last relay had its whole answer
	Median  time.Duration
	Refused int // connections closed without an answer
	GaveUp  int // relays without an answer
}

// relay is a relay of the outage that has no answer yet.
type relay struct {
	at     time.Duration // of its next attempt
	number int
	tries  int
}

type queue []relay

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].at < q[j].at }
func (q queue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }

// Push implements heap.Interface.
func (q *queue) Push(x any) { *q = append(*q, x.(relay)) }

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

// server is a node that divides its processors evenly among the answers in progress. All need the same work, so the one that began first ends first.
type server struct {
	now     time.Duration
	served  time.Duration   // processor time that an answer has had if it is in progress since the start
	making  []time.Duration // the value of served at which each answer is complete
	sending []time.Duration // when the relay has received all of each complete answer
}

// advance moves time forward, and returns when relays had their answers meanwhile.
func (s *server) advance(to time.Duration, o Outage) (took []time.Duration) {
	for len(s.making) > 0 {
		share := min(1, o.Cores/float64(len(s.making)))
		made := s.now + time.Duration(float64(s.making[0]-s.served)/share)
		if made > to {
			s.served += time.Duration(float64(to-s.now) * share)
			break
		}
		s.now, s.served, s.making = made, s.making[0], s.making[1:]
		s.sending = append(s.sending, made+o.Least)
	}
	s.now = to
	n := 0
	for n < len(s.sending) && s.sending[n] <= to {
		n++
	}
	took, s.sending = s.sending[:n], s.sending[n:]
	return took
}

// Simulate calculates the course of an outage. The same outage always gives the same result.
func (o Outage) Simulate() Result {
	random := rand.New(rand.NewPCG(1, 1))
	servers := make([]server, o.Nodes)
	attempts := make(queue, o.Relays)
	for i := range attempts {
		attempts[i] = relay{number: i, at: o.Spread * time.Duration(i) / time.Duration(o.Relays)}
	}
	var r Result
	var took []time.Duration
	for len(attempts) > 0 {
		a := heap.Pop(&attempts).(relay)
		s := &servers[(a.number+a.tries)%o.Nodes]
		took = append(took, s.advance(a.at, o)...)
		if len(s.making)+len(s.sending) < o.Connections {
			s.making = append(s.making, s.served+o.Work)
			continue
		}
		r.Refused++
		if a.tries++; a.tries == o.Patience.Rounds*o.Nodes {
			r.GaveUp++
			continue
		}
		if a.tries%o.Nodes == 0 {
			pause := min(o.Patience.Pause<<(a.tries/o.Nodes-1), o.Patience.Most)
			a.at += pause*9/10 + time.Duration(random.Int64N(int64(pause/5)+1))
		}
		heap.Push(&attempts, a)
	}
	for i := range servers {
		took = append(took, servers[i].advance(forever, o)...)
	}
	if slices.Sort(took); len(took) > 0 {
		r.Median, r.Last = took[len(took)/2], took[len(took)-1]
	}
	return r
}

// forever is when every answer has been sent.
const forever = 1000 * time.Hour
