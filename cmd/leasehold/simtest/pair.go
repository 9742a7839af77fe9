package simtest

import (
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"
)

// The timers of a pair.
const (
	heartbeat = 10 * time.Second // a server notices after this time that its partner does not answer
	takeOver  = 20 * time.Second // Kea then serves alone; dhcpd does so at once
	cleanUp   = time.Hour        // how often a server writes its lease file anew
)

// pair is the model of two DHCP servers that share their leases: Kea 2.2 in hot-standby, or ISC dhcpd with failover. world.mu guards it.
type pair struct {
	world       *world
	source      string
	ipv4, dhcpd bool
	servers     [2]*server
	leases      []*lease  // those in use, and those that a node may still have
	proven      time.Time // when an agent last had the time and the lines to deliver to a node with a majority
	wanted      []*lease  // released leases whose addresses new customers ask for in the next second
}

// record is what a server knows of a lease.
type record struct {
	lease   *lease
	port    int       // 0: the record has no relay data
	stamp   int64     // the last transaction in seconds since 1970, by the clock of the server that the client has talked to
	renewed time.Time // the same instant by the true clock
	since   time.Time // since when the server has had this lease at this port
	written time.Time // when the server stored this record
	ended   int64     // when the client released it, like stamp; 0: it has not
}

// isOlderThan reports whether the record exists, and is of an earlier transaction than other.
func (r record) isOlderThan(other record) bool {
	return r.lease != nil && r.renewed.Before(other.renewed)
}

// serverState is a server's view of its pair.
type serverState int

const (
	stopped     serverState = iota
	starting                // it has not heard its partner since its start
	paired                  // it gets the partner's leases
	interrupted             // it has lost its partner, and has not given up yet
	alone
)

// server is one server of a pair.
type server struct {
	pair     *pair
	index    int
	computer *computer
	path     string // its files have names that begin so
	watchers map[chan struct{}]bool

	process       *process
	state         serverState
	stateSince    time.Time
	records       map[netip.Addr]record
	unsent        []record // dhcpd tells its partner later
	file          *os.File
	pid           int
	started       time.Time
	loaded        time.Time // when it last read its configuration
	contact       time.Time // when it last heard its partner
	cleaned       time.Time
	granted       int
	inMaintenance bool // the cluster may not know yet that it is back
}

func newServer(p *pair, index int, c *computer, path string) *server {
	s := &server{pair: p, index: index, computer: c, path: path, watchers: map[chan struct{}]bool{}, records: map[netip.Addr]record{}}
	s.configure()
	return s
}

func (s *server) partner() *server { return s.pair.servers[1-s.index] }

// sortedRecords returns the records in an order that is the same in each run.
func (s *server) sortedRecords() []record {
	return slices.SortedFunc(maps.Values(s.records), func(a, b record) int { return a.lease.address.Compare(b.lease.address) })
}

// hasRunOut reports whether a record has expired by the server's clock.
func (s *server) hasRunOut(r record) bool {
	return r.stamp+s.pair.lifetime() <= s.computer.now().Unix()
}

// lifetime is that of all leases, in seconds.
func (p *pair) lifetime() int64 { return int64(p.world.settings.lifetime / time.Second) }

func (s *server) start(p *process) {
	s.process, s.state, s.granted = p, starting, 0
	s.started, s.loaded, s.contact = time.Now(), time.Now(), time.Now()
	s.pid++
	if _, err := os.Stat(s.leaseFile()); s.pair.dhcpd || err != nil {
		s.rewrite()
	} else {
		s.openLeaseFile()
	}
}

func (s *server) stop(p *process) {
	if s.process == p {
		must(s.file.Close())
		s.process, s.state, s.file = nil, stopped, nil
	}
}

func (p *pair) isConnected() bool {
	a, b := p.servers[0], p.servers[1]
	return a.state != stopped && b.state != stopped && p.world.network.isWhole(a.computer.machine, b.computer.machine, pairPort)
}

// tick lets a second pass for both servers.
func (p *pair) tick() {
	p.noteClocks()
	connected := p.isConnected()
	if a, b := p.servers[0], p.servers[1]; connected && (a.state != paired || b.state != paired) {
		p.synchronize()
	}
	for _, s := range p.servers {
		switch silent := time.Since(s.contact); {
		case s.state == stopped:
			continue
		case connected:
			s.contact = time.Now()
			s.sendUpdates()
		case silent >= takeOver:
			s.setState(alone)
		case silent >= heartbeat && s.state == paired:
			s.setState(interrupted)
		}
		if s.inMaintenance && p.world.hasDelivered(s, s.started, time.Now()) {
			s.inMaintenance = false
		}
		for _, r := range s.sortedRecords() {
			if s.hasRunOut(r) {
				delete(s.records, r.lease.address)
				r.lease.wrongClock = r.lease.wrongClock || r.lease.inUse() && s.partner().records[r.lease.address].isOlderThan(r)
				s.append(s.format(r, expired))
			}
		}
		if time.Since(s.cleaned) >= cleanUp {
			s.rewrite()
		}
	}
	for _, l := range p.wanted {
		if slices.Contains(p.world.links, l.link) {
			p.join(l.link, l.address)
		}
	}
	p.wanted = nil
	p.forgetOldLeases()
}

// forgetOldLeases drops the leases that every node must have forgotten long ago.
func (p *pair) forgetOldLeases() {
	w := p.world
	if w.settings.turnover > 0 { // only there does the model's own memory matter, and no lease is overdue
		p.leases = slices.DeleteFunc(p.leases, func(l *lease) bool { return time.Since(l.until) > 3*w.settings.lifetime })
	}
}

// synchronize brings two servers together. A server fetches the leases of its partner, unless only it has served. That adds and updates, and
// deletes nothing.
func (p *pair) synchronize() {
	for _, s := range p.servers {
		other := s.partner()
		if s.state == alone && other.state != alone || s.state == interrupted && other.state == interrupted {
			continue
		}
		for _, r := range other.sortedRecords() {
			if r.stamp > s.records[r.lease.address].stamp {
				s.storeCopy(r)
			}
		}
	}
	for _, s := range p.servers {
		s.setState(paired)
	}
}

func (s *server) setState(state serverState) {
	if s.state != state {
		if s.state, s.stateSince = state, time.Now(); s.pair.dhcpd {
			s.append(s.formatFailoverState())
		}
	}
}

// sendUpdates tells dhcpd's partner what this server has done.
func (s *server) sendUpdates() {
	for _, r := range s.unsent {
		if has := s.partner().records[r.lease.address]; r.stamp > has.stamp || r.ended != 0 && has.lease == r.lease {
			s.partner().storeCopy(r)
		}
	}
	s.unsent = nil
}

// storeCopy stores a record of the partner. dhcpd's failover protocol carries no option 82.
func (s *server) storeCopy(r record) {
	if s.pair.dhcpd {
		r.port = 0
	}
	s.store(r)
}

func (s *server) store(r record) {
	l, old := r.lease, s.records[r.lease.address]
	s.pair.world.log.Info("record", "at", s.computer.name, "address", l.address, "client", l.client, "port", r.port, "stamp", r.stamp, "released", r.ended != 0)
	if r.ended != 0 {
		delete(s.records, l.address)
		l.removed[s] = time.Now()
		s.append(s.format(r, released))
		return
	}
	if r.since, r.written = old.since, time.Now(); old.lease != l || old.port != r.port {
		r.since = time.Now()
	}
	if old.lease != l {
		s.granted++
		for _, newer := range s.pair.leases {
			newer.mayBeEnded = newer.mayBeEnded || newer != l && newer.address == l.address && newer.givenUp
		}
	}
	s.records[l.address], l.removed[s] = r, time.Time{}
	s.append(s.format(r, active))
}

// serverFor returns the server that answers a customer now, or nil.
func (p *pair) serverFor(l *lease) *server {
	for i := range p.servers {
		s := p.servers[(l.client+i)%2]
		serves := s.state == alone || s.state == paired && s.index == 0 && p.isConnected()
		if p.dhcpd {
			serves = s.state > starting
		}
		if has, ok := s.records[l.address]; serves && (!ok || has.lease == l) {
			return s
		}
	}
	return nil
}

// commit stores a transaction at the server that the client has talked to, and passes it on.
func (s *server) commit(r record) {
	r.lease.wrongClock = r.lease.wrongClock || s.computer.clockOffset() != 0
	if r.ended == 0 {
		r.lease.unseenLoss = s.state == alone && time.Since(s.stateSince) < askPause
	}
	switch s.store(r); {
	case s.pair.dhcpd:
		s.unsent = append(s.unsent, r)
	case s.state == paired:
		s.partner().storeCopy(r)
	}
	if s.inMaintenance {
		s.pair.noteGivenUp(r.lease)
	}
}

// renew grants or renews a lease at a port, and reports whether a server has answered.
func (p *pair) renew(l *lease, port int) bool {
	s := p.serverFor(l)
	if s == nil {
		return false
	}
	if l.givenUp || p.wasReadAhead(l) { // the cluster may have ended it, so it is like a new lease
		l.givenUp, l.began = false, time.Now()
		clear(l.shown)
	}
	if s.state == alone && s.records[l.address].lease != l && s.partner().records[l.address].lease == l {
		l.grantedAgain = s
	}
	l.readAhead = 0
	l.port, l.renewed, l.until = port, time.Now(), time.Now().Add(p.world.settings.lifetime)
	s.commit(record{lease: l, port: port, stamp: s.computer.now().Unix(), renewed: l.renewed})
	return true
}

// release ends a lease at its server, and reports whether a server has heard of it.
func (p *pair) release(l *lease) bool {
	s := p.serverFor(l)
	if s == nil || s.records[l.address].lease != l {
		return false
	}
	r := s.records[l.address]
	l.released, l.until, r.ended = true, time.Now(), s.computer.now().Unix()
	s.commit(r)
	return true
}

// wipe is lease6-wipe or lease4-wipe, which Kea does not pass on. dhcpd has no such command.
func (s *server) wipe() {
	if s.state == stopped || s.pair.dhcpd {
		return
	}
	for _, r := range s.sortedRecords() {
		r.lease.mayBeEnded = true
		s.append(s.format(r, released))
	}
	clear(s.records)
	s.pair.noteGivenUp(s.pair.leases...)
}

// lose deletes the files of a stopped server.
func (s *server) lose() {
	for _, suffix := range []string{"", ".2"} {
		must(os.RemoveAll(s.leaseFile() + suffix))
	}
	s.unsent = nil
	clear(s.records)
	s.notify()
	s.pair.noteGivenUp(s.pair.leases...)
}
