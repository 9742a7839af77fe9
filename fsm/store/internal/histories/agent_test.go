package histories

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	databaseID = 77
	dataAge    = 5000       // in seconds: older than any lease
	keaEndLag  = 5 * second // Kea does not write when a lease has ended, so its agent dates the end this long after the last transaction
)

// agent reports the data of one server.
type agent struct {
	runs   bool
	isCut  bool // it cannot reach the cluster, and keeps its reports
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
	if w.layout != database && w.oneIn(2) { // it cannot work the former memory out. A database tells it
		s.memory = number
	}
	s.runs, s.epoch = true, ingestv1.AgentEpoch(number<<16)
	w.resync(s)
}

// report sends a lease or an end of the judged address.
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

// reportBystander sends a lease of another address that never changes. It shows the store that a server has kept its data.
func (w *world) reportBystander(s *server) {
	l := lease{client: 9, port: 9, stamp: int64(began/second) - 500, valid: 4000}
	w.send(s, call{verb: applyChange, change: w.family.upsert(bystanderHost, l, s.date(l.stamp))})
}

// date converts a time in the server's data to cluster time. The agent knows only the age, by the present clock of its server.
func (s *server) date(seconds int64) binding.Time { return binding.Time(seconds-s.offset) * second }

func (w *world) dateEnd(s *server, l lease) binding.Time {
	if w.software == dhcpd {
		return min(w.now, s.date(max(l.stamp, l.ended-1))+second/4)
	}
	return min(w.now, s.date(l.stamp)+keaEndLag)
}

// resync sends all that the server has.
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
	if w.layout == database || w.oneIn(3) { // a table has no history, and a lease file is cleaned up at times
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

// look tells the cluster that it has all leases of a server.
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
