package histories

import (
	"maps"
	"math/rand/v2"

	"github.com/leasehold/leasehold/fsm/binding"
)

// began is the time at which each history begins. It is not a whole second, so that the tests cover the rounding of times by servers.
const began binding.Time = 1_800_000_000_300

// lease is what a server has stored about an address. Its times are in seconds, by the clock of the server that granted the lease.
type lease struct {
	client       int // the client's number, or 0 if there is no lease
	port         int // the port's number, or 0 if the server has stored no port
	stamp, valid int64
	ended        int64 // when the lease ended, or 0 if it has not ended
	how          binding.State
	isCopy       bool // this is dhcpd's copy of a lease that its partner granted
	isNameless   bool // the server has erased the client from the lease, as Kea does at a decline
}

// disk is the data of one server, or of two that share a database.
type disk struct {
	has     lease
	earlier lease // the newest ended lease of a former client that is still in the lease file
	backup  lease
	isEmpty bool // the server has lost all its data, even the lease that reportBystander sends
}

type server struct {
	*disk
	agent
	number   int
	isUp     bool
	wasAlone bool         // the server has run without its partner since their last contact
	isAhead  bool         // the server has a change that it has not sent to its partner
	offset   int64        // by how many seconds the server's clock is ahead of the true time
	partedAt binding.Time // when the server last lost contact with its partner
}

// world is the model: the servers, their agents and the clients. It writes all that happens to its log.
type world struct {
	kind
	random *rand.Rand
	now    binding.Time
	valid  int64 // the lease time, in seconds

	servers       []*server
	isSplit       bool // the connection between the two servers is cut
	areTogether   bool
	mayGrantTwice bool
	users         map[int]act // the newest lease of each client that uses the address

	counter uint64 // the last number that was used for agent.epoch or agent.memory
	log     []event
}

// newWorld returns a world in which all servers and agents run, and the address is free. The lease time is a random one of leaseTimes.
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

// isInForce reports whether the server s regards the lease l as valid: l has not ended, and has not expired by the clock of s.
func (w *world) isInForce(s *server, l lease) bool {
	return l.client != 0 && l.ended == 0 && l.stamp+l.valid > w.clock(s)
}

func (w *world) isLeased(s *server) bool { return w.isInForce(s, s.has) }

// wait lets the given seconds pass, and then logs an event that makes the judge check the answers. In each second, the agents check their servers, and the
// store gets a tick.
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
		s.has = lease{} // the lease has expired; no report is sent, because agents do not report expiries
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

// commit stores l, a lease or an end, at the server s that made the change. If the partners are in contact, s also sends l to its partner.
func (w *world) commit(s *server, l lease) {
	w.write(s, l)
	if w.areTogether {
		w.update(w.partner(s), l)
	}
	s.isAhead = !w.areTogether
	s.wasAlone = !w.areTogether
}
