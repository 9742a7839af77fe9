package simtest

import (
	"slices"
	"time"
)

// This file works out which parts of the world are well, and reach each other. These must make progress, whatever else is broken.

// spell is a time during which something has been true without a break.
type spell struct{ since time.Time }

func (s *spell) note(is bool) {
	if !is {
		s.since = time.Time{}
	} else if s.since.IsZero() {
		s.since = time.Now()
	}
}

// covers reports whether the spell has lasted from t until now.
func (s *spell) covers(t time.Time) bool { return !s.since.IsZero() && !s.since.After(t) }

func (s *spell) hasLasted(d time.Duration) bool { return s.covers(time.Now().Add(-d)) }

// client is an agent or a router's program: it talks to one node at a time, and must find another when that fails. world.mu guards it.
type client struct {
	*program
	port      uint16
	paths     [3]spell  // by the node that is left out: the client works, and reaches the other two, which are a working majority
	searching time.Time // until then it may be looking for another node
	deafUntil time.Time // until then it may be waiting for a frozen node
	served    spell     // it has had the time to find a working node
	offering  spell     // it works, and reaches every machine of a node that has power
}

func (w *world) clients() []*client {
	return append([]*client{&w.router.routes.client, &w.router.subscriber.client}, w.agents...)
}

func (p *program) works() bool { return p.process != nil && !p.hindered }

func (n *node) isWell() bool {
	d := n.disk.Load()
	return n.works() && !n.isNew && !d.hung && !d.full && d.delay <= slowestDisk
}

func (n *node) leads() bool { return n.process != nil && n.running.State() == "leader" }

// others returns the majority without the i-th node.
func (w *world) others(i int) (a, b *node) { return w.nodes[(i+1)%3], w.nodes[(i+2)%3] }

// reaches reports whether nothing is wrong with the line between two programs, at any of the ports.
func (w *world) reaches(a, b *program, ports ...uint16) bool {
	return !slices.ContainsFunc(ports, func(port uint16) bool { return !w.network.isWhole(a.computer.machine, b.computer.machine, port) })
}

// noteAllDown notes whether cluster time may jump after this outage: most clocks are ahead, or it has missed an earlier outage because the
// clocks disagreed (docs/failures.md, Wrong clocks).
func (w *world) noteAllDown() {
	if time.Since(w.allDown) > time.Second { // a new outage
		w.mayLag = w.mayMissOutage
	}
	w.allDown = time.Now()
	w.mayMissOutage = slices.ContainsFunc(w.nodes[:], func(n *node) bool { return n.computer.clockOffset() != 0 })
	ahead := slices.DeleteFunc(slices.Clone(w.nodes[:]), func(n *node) bool { return n.computer.clockOffset() <= 0 })
	if len(ahead) > 1 || w.mayLag {
		w.jumped = w.allDown
	}
}

// noteHealth continues or ends all spells. It is called every second, and after each change of a program, a line or a disk.
func (w *world) noteHealth() {
	if w.areAllDown() {
		w.noteAllDown()
	}
	for i, n := range w.nodes {
		a, b := w.others(i)
		isMajority := a.isWell() && b.isWell() && w.reaches(a.program, b.program, raftPort, grpcPort)
		w.majorities[i].note(isMajority)
		for _, c := range w.clients() {
			c.paths[i].note(isMajority && c.works() && w.reaches(c.program, a.program, c.port) && w.reaches(c.program, b.program, c.port))
		}
		n.alone.note(!w.mayHaveMajority(n, a) && !w.mayHaveMajority(n, b))
	}
	for _, n := range w.nodes {
		n.upToDate.note(w.mustBeUpToDate(n))
		if w.network.beginsToLoseEntries(n.computer.machine) {
			w.disturbClient(&w.router.routes.client, n, failover)
			w.disturbClient(&w.router.subscriber.client, n, failover)
		}
	}
	for _, c := range w.clients() {
		c.served.note(w.mustBeServed(c))
		isCutOff := func(n *node) bool { return !n.computer.off && !w.reaches(c.program, n.program, c.port) }
		c.offering.note(c.works() && !slices.ContainsFunc(w.nodes[:], isCutOff))
	}
	hasWatches := w.settings.level == 0 // level 0 means the newest format level. Older levels do not track whether an agent watches
	w.unwatched.note(hasWatches && !slices.ContainsFunc(w.agents, w.mayReachCluster))
}

// mayReachCluster reports whether the agent c works, and its network path to at least one node is open.
func (w *world) mayReachCluster(c *client) bool {
	return c.works() && slices.ContainsFunc(w.nodes[:], func(n *node) bool { return w.network.isOpen(c.computer.machine, n.computer.machine, c.port) })
}

// areAllDown reports whether two nodes are down, and the third could not tell them the cluster's time.
func (w *world) areAllDown() bool {
	for i, third := range w.nodes {
		isEmpty := third.isNew && third.running.Now() == 0 // no log entry has reached it
		a, b := w.others(i)
		isCutOff := !w.reaches(a.program, third.program, grpcPort) || !w.reaches(b.program, third.program, grpcPort)
		if a.process == nil && b.process == nil && (!third.works() || isEmpty || isCutOff) {
			return true
		}
	}
	return false
}

// mayHaveMajority reports whether n may hear from the other node, or may not need it.
func (w *world) mayHaveMajority(n, other *node) bool {
	a, b := n.computer.machine, other.computer.machine
	return other.isNew || other.process != nil && (w.network.isOpen(a, b, raftPort) || w.network.isOpen(a, b, grpcPort))
}

// timeToLeave returns how long the programs may need to find out that a node is of no use to them.
func (w *world) timeToLeave(n *node, programs ...*program) time.Duration {
	isFrozen := n.process != nil && n.hindered
	if isFrozen || slices.ContainsFunc(programs, func(p *program) bool { return w.network.halfWorks(p.computer.machine, n.computer.machine) }) {
		return w.slowed(halfLineFailover)
	}
	return w.slowed(failover)
}

// slowed returns what becomes of the time for a failover on the present disks.
func (w *world) slowed(d time.Duration) time.Duration { return d + syncsOfFailover*w.longestSync() }

// mustBeUpToDate reports whether a node has belonged to a working majority for long enough. It stays behind if the third node leads, and reaches
// only its partner (docs/failures.md, Partial answers).
func (w *world) mustBeUpToDate(n *node) bool {
	for i, third := range w.nodes {
		a, b := w.others(i)
		hearsThird := func(m *node) bool { return w.reaches(m.program, third.program, raftPort) }
		isPassedOver := third.leads() && !hearsThird(n) && (hearsThird(a) || hearsThird(b))
		if n != third && !isPassedOver && w.majorities[i].hasLasted(w.timeToLeave(third, a.program, b.program)) {
			return time.Now().After(w.electing) && time.Now().After(n.catchingUp)
		}
	}
	return false
}

// mustBeServed reports whether a client has reached a working majority for long enough.
func (w *world) mustBeServed(c *client) bool {
	for i, third := range w.nodes {
		if a, b := w.others(i); c.paths[i].hasLasted(w.timeToLeave(third, a.program, b.program, c.program)) {
			return time.Now().After(w.electing) && time.Now().After(c.searching) && time.Now().After(c.deafUntil)
		}
	}
	return false
}

func extend(until *time.Time, d time.Duration) {
	if t := time.Now().Add(d); t.After(*until) {
		*until = t
	}
}

// disturbNode is called before something happens to a node. It gives those who depend on that node the time d to notice.
func (w *world) disturbNode(n *node, d time.Duration) {
	if n.leads() || !slices.ContainsFunc(w.nodes[:], (*node).leads) {
		extend(&w.electing, w.slowed(d))
	}
	for _, c := range w.clients() {
		w.disturbClient(c, n, d)
	}
}

// troubleNode is disturbNode for a change of which no peer gets word.
func (w *world) troubleNode(n *node) {
	w.disturbNode(n, failover)
	w.nodeTrouble = time.Now()
}

// noteFreeze gives the subscribers of a node the time to leave it, but only while it is frozen.
func (w *world) noteFreeze(n *node, frozen bool) {
	for _, f := range []*follower{w.router.routes, w.router.subscriber} {
		if !w.network.isConnected(f.process, n.computer.machine) {
			continue
		}
		if f.deafUntil = (time.Time{}); frozen {
			f.deafUntil = time.Now().Add(activeTimeout)
		}
	}
}

func (w *world) disturbClient(c *client, n *node, d time.Duration) {
	if w.network.isConnected(c.process, n.computer.machine) {
		extend(&c.searching, d)
	}
}

// disturbProgram is disturbNode for any program.
func (w *world) disturbProgram(p *program, d time.Duration) {
	if n := w.nodeOn(p.computer.machine); n != nil {
		w.disturbNode(n, d)
	}
}

// disturbLine is called, for both directions, before the line between two machines is cut or mended.
func (w *world) disturbLine(from, to *machine, d time.Duration) {
	n := w.nodeOn(to)
	if n == nil {
		return
	}
	if w.nodeOn(from) != nil {
		w.disturbNode(n, d)
		extend(&n.catchingUp, failover)
		w.nodeTrouble = time.Now()
	}
	for _, c := range w.clients() {
		if c.computer.machine == from {
			w.disturbClient(c, n, d)
		}
	}
}

// nodeOn returns the node of a machine, or nil.
func (w *world) nodeOn(m *machine) *node {
	if i := slices.IndexFunc(w.nodes[:], func(n *node) bool { return n.computer.machine == m }); i >= 0 {
		return w.nodes[i]
	}
	return nil
}

// longestSync returns how long a sync takes at the slowest disk that works.
func (w *world) longestSync() (d time.Duration) {
	for _, n := range w.nodes {
		d = max(d, n.disk.Load().delay)
	}
	return d
}

// dueBefore returns the instant before which everything must have passed between the client and the cluster. It is zero if nothing is due.
func (w *world) dueBefore(c *client) time.Time {
	if t := time.Now().Add(-promptly - syncsOfAChange*w.longestSync()); c.served.covers(t) {
		return t
	}
	return time.Time{}
}

// watch lets the judges see the nodes and the router every second.
func (w *world) watch() {
	for pause(w.ctx, time.Second) {
		w.with(func() {
			w.noteHealth()
			for _, p := range w.pairs {
				p.noteDeliveries()
				p.noteVisibleLosses()
			}
			for _, n := range w.nodes {
				w.judgeNode(n)
			}
			w.judgeFollower(w.router.routes)
			w.judgeFollower(w.router.subscriber)
			w.countDemands()
		})
	}
}

// countDemands counts how much the judges demand while a fault lasts.
func (w *world) countDemands() {
	isFaulty := w.network.hasCut() || w.longestSync() > wellDisk || slices.ContainsFunc(w.nodes[:], func(n *node) bool { return !n.isWell() })
	for _, p := range w.programs {
		isFaulty = isFaulty || !p.works() || p.computer.clockOffset() != 0
	}
	if !isFaulty {
		return
	}
	w.count("seconds with a fault")
	now := time.Now()
	if !slices.ContainsFunc(w.agents, func(c *client) bool { return c.served.covers(now) }) {
		w.count("seconds with a fault in which no new prefix must arrive")
	}
	if !slices.ContainsFunc(w.nodes[:], func(n *node) bool { return n.upToDate.covers(now) }) {
		w.count("seconds with a fault in which no answer must be complete")
	}
	if !slices.ContainsFunc(w.majorities[:], func(s spell) bool { return s.covers(now) }) {
		w.count("seconds with a fault in which no majority works")
	}
}
