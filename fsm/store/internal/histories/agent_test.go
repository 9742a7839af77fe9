package histories

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	databaseID = 77
	dataAge    = 5000 // the age of a server's data, in seconds; it is greater than the age of any lease
	// Kea does not record when a lease has ended. So its agent dates the end keaEndLag after the lease's last transaction.
	keaEndLag = 5 * second
)

// agent reports the data of one server.
type agent struct {
	runs   bool
	isCut  bool // the agent cannot reach the cluster, and queues its reports
	epoch  uint64
	memory uint64
}

func (w *world) send(s *server, c call) {
	if !s.runs {
		return
	}
	c.server, c.epoch, c.isHeld = s.number, s.epoch, s.isCut
	w.record(event{call: &c})
}

func (w *world) startAgent(s *server) {
	number := w.nextNumber()
	// A new value of s.memory tells the store that the server may have lost data. A restarted agent sometimes cannot work out the former value, and then
	// takes a new one. An agent that reads a database always finds the former value there.
	if w.layout != database && w.oneIn(2) {
		s.memory = number
	}
	s.runs, s.epoch = true, ingestv1.AgentEpoch(number<<16)
	w.resync(s)
}

// report lets the agent of s send l, which is a lease or an end of the address under test. A lease that has expired is not sent.
func (w *world) report(s *server, l lease) {
	switch {
	case l.ended != 0:
		end := w.family.end(l, w.dateEnd(s, l))
		if w.software != dhcpd {
			end.Binding.Stamp = uint32(l.stamp)
		}
		w.send(s, call{verb: applyChange, lease: l, change: end})
	case w.isInForce(s, l):
		w.send(s, call{verb: applyChange, lease: l, change: w.family.upsert(judgedHost, l, s.date(l.stamp))})
	}
}

// reportBystander sends the bystander: a lease that never changes, of an address other than the one under test. The bystander shows the store that the
// server has not lost its data.
func (w *world) reportBystander(s *server) {
	l := lease{client: 9, port: 9, stamp: int64(began/second) - 500, valid: 4000}
	w.send(s, call{verb: applyChange, change: w.family.upsert(bystanderHost, l, s.date(l.stamp))})
}

// date converts a time in the server's data to cluster time. An agent knows only how long ago that time was, measured by the server's current clock. So
// date subtracts the current offset of that clock.
func (s *server) date(seconds int64) binding.Time { return binding.Time(seconds-s.offset) * second }

func (w *world) dateEnd(s *server, l lease) binding.Time {
	if w.software == dhcpd {
		return min(w.now, s.date(max(l.stamp, l.ended-1))+second/4)
	}
	return min(w.now, s.date(l.stamp)+keaEndLag)
}

// resync lets the agent of s send a full resync, with all the leases and ends in the server's data.
func (w *world) resync(s *server) {
	begin := store.Statement{Epoch: s.epoch, Agent: agentName(s.number), Memory: s.memory, Links: true, IPv4: w.family == ipv4}
	w.send(s, call{verb: beginResync, begin: begin})
	if w.family == ipv4 {
		w.send(s, call{verb: applyChange, change: defineSubnet()})
	}
	end := store.StatementEnd{Now: uint32(w.clock(s)), Dated: true}
	if !s.isEmpty {
		end.DataAge = dataAge
		w.reportBystander(s)
	}
	// Forget the ends of earlier leases. A database table never keeps them, and a lease file loses them whenever it is cleaned up.
	if w.layout == database || w.oneIn(3) {
		s.dropHistory()
	}
	if w.software != dhcpd && s.earlier.client != s.has.client {
		w.report(s, s.earlier)
	}
	w.report(s, s.has)
	w.send(s, call{verb: endResync, end: end})
}

func (d *disk) dropHistory() {
	d.earlier = lease{}
	if d.has.how == binding.Deleted {
		d.has = lease{}
	}
}

// look lets the agent of s send a look: a proof that the cluster has all the leases that the server has at this time.
func (w *world) look(s *server) {
	asksServer := w.software != dhcpd && w.layout != database
	if asksServer && !s.isUp {
		return
	}
	_, source := w.sourceOf(s.number)
	r := proof.Record{Source: source, Agent: agentName(s.number), Complete: w.now, Runs: true, Sole: w.layout == twoSources}
	switch {
	case w.layout == single:
		r.Partner = proof.None
	case w.layout == database:
		r.Partner, r.Database = proof.Shared, databaseID
	case w.areTogether:
		r.Partner, r.Contact = proof.Updated, w.now
	default:
		r.Partner, r.Contact = proof.Apart, s.partedAt
	}
	w.send(s, call{verb: recordLook, look: r})
}
