package histories

import (
	"maps"
	"math/rand/v2"

	"github.com/leasehold/leasehold/fsm/binding"
)

// began is when each history begins. It is no whole second, because servers round their times.
const began binding.Time = 1_800_000_000_300

// lease is what a server has written about an address. Its times are seconds by the clock of the server that has granted it.
type lease struct {
	client       int // 0: there is no lease
	port         int // 0: none is stored
	stamp, valid int64
	ended        int64 // 0: it has not
	how          binding.State
	isCopy       bool // dhcpd has it from its partner
	isNameless   bool // the server has erased the client
}

// disk is the data of one server, or of two that share a database.
type disk struct {
	has     lease
	earlier lease // the newest end of another client that is still in the lease file
	backup  lease
	isEmpty bool // all data was lost, also the bystander's lease
}

type server struct {
	*disk
	agent
	number   int
	isUp     bool
	wasAlone bool         // it has run without its partner since they last met
	isAhead  bool         // it has a change that its partner lacks
	offset   int64        // by how many seconds its clock is ahead
	partedAt binding.Time // when it lost contact
}

// world is the model: the servers, their agents and the clients. It writes all that happens to its log.
type world struct {
	kind
	random *rand.Rand
	now    binding.Time
	valid  int64 // the lease time, in seconds

	servers       []*server
	isSplit       bool // the line between the servers is cut
	areTogether   bool
	mayGrantTwice bool
	users         map[int]act // the newest lease of each client that uses the address

	counter uint64 // makes epochs and memories
	log     []event
}

// newWorld returns a world in which all runs, and the address is free. It draws the lease time if there are several.
func newWorld(seed uint64, k kind, leaseTimes ...int64) *world {
	w := &world{kind: k, random: rand.New(rand.NewPCG(seed, 9)), now: began, valid: leaseTimes[0], users: map[int]act{}}
	if len(leaseTimes) > 1 {
		w.valid = pick(w.random, leaseTimes)
	}
	for i := range k.serverCount() {
		s := &server{disk: &disk{}, memory: uint64(1000 + i), number: i, isUp: true}
		if k.layout == database && i > 0 {
			s.disk, s.memory = w.servers[0].disk, w.servers[0].memory
		}
		w.servers = append(w.servers, s)
	}
	for _, s := range w.servers {
		w.startAgent(s)
	}
	w.connect()
	w.wait(3)
	return w
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

func (w *world) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *world) nextNumber() uint64 {
	w.counter++
	return w.counter
}

func (w *world) record(e event) {
	e.now = w.now
	w.log = append(w.log, e)
}

func (w *world) clock(s *server) int64 { return int64(w.now/second) + s.offset }

// isInForce reports whether a server takes a lease for valid.
func (w *world) isInForce(s *server, l lease) bool {
	return l.client != 0 && l.ended == 0 && l.stamp+l.valid > w.clock(s)
}

func (w *world) isLeased(s *server) bool { return w.isInForce(s, s.has) }

// wait lets time pass, and then asks for a sample. Each second the agents look at their servers, and the store does its maintenance.
func (w *world) wait(seconds int) {
	for range seconds {
		w.now += second
		for _, s := range w.servers {
			w.passSecond(s)
			w.look(s)
		}
		w.record(event{call: &call{verb: tick}})
	}
	w.record(event{sample: afterStep})
	maps.DeleteFunc(w.users, func(_ int, a act) bool { return a.until <= w.now })
}

func (w *world) passSecond(s *server) {
	if !s.isUp {
		return
	}
	if !w.areTogether {
		s.wasAlone = true
	}
	if s.has.ended == 0 && !w.isLeased(s) {
		s.has = lease{} // agents do not report an expiry
	}
}

// write stores a lease or an end at one server. Each agent that reads this data reports it.
func (w *world) write(s *server, l lease) {
	isNamedEnd := s.has.ended != 0 && !s.has.isNameless
	if isNamedEnd && s.has.client != l.client {
		s.earlier = s.has
	}
	s.has = l
	for _, reader := range w.servers {
		if reader.disk == s.disk {
			w.report(reader, l)
		}
	}
}

// commit writes what a server has decided, and tells its partner if it can.
func (w *world) commit(s *server, l lease) {
	w.write(s, l)
	if w.areTogether {
		w.update(w.partner(s), l)
	}
	s.isAhead = !w.areTogether
	s.wasAlone = !w.areTogether
}
