package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
)

// wallInterval is how often the leader asks the voters for their wall clocks.
const wallInterval = 5 * time.Second

// keepClock settles the starting time of the term's clock, if that is not done yet, and then slews the clock towards the voters' wall clocks.
func (n *Node) keepClock(ctx context.Context, settled bool) {
	logged := ""
	for interval := n.cfg.ProofInterval; ; interval = wallInterval {
		if settled {
			logged = n.slewClock(ctx, logged)
		} else if settled = n.settleClock(ctx); !settled {
			interval = n.cfg.ProofInterval
		}
		if !pause(ctx, interval) {
			return
		}
	}
}

// slewClock asks the voters for their wall clocks, and slews the term's clock towards the median if a majority agrees. logged and the result
// name the voters that were last logged as far from cluster time: see logWallClocks.
func (n *Node) slewClock(ctx context.Context, logged string) string {
	voters, err := n.voters()
	if err != nil {
		return logged
	}
	var walls []wallReport
	for _, a := range n.askClocks(ctx, voters, false) {
		walls = append(walls, a.wall)
	}
	at := n.instant()
	median, v := compareWallClocks(walls, len(voters), n.cfg.ClockMaxStep, at)
	if v == unheard {
		return logged
	}
	var now binding.Time
	n.proposer.adjust(func(s *stamper) {
		s.catchUp(median, v, n.cfg.ClockMaxStep, at)
		now = s.follow(median, v, n.cfg.ClockMaxStep, at)
	})
	if now == 0 { // the term has ended
		return logged
	}
	return n.logWallClocks(walls, now, at, logged)
}

// logWallClocks logs which wall clocks are further from cluster time than ClockMaxStep, if that set differs from logged. It returns the set.
func (n *Node) logWallClocks(walls []wallReport, now binding.Time, at time.Duration, logged string) string {
	var names, offsets []string
	for _, w := range walls {
		if off := w.wall.Add(at - w.at).Sub(now); off.Abs() > n.cfg.ClockMaxStep {
			names = append(names, w.name)
			offsets = append(offsets, fmt.Sprintf("%s %+.0fs", w.name, off.Seconds()))
		}
	}
	slices.Sort(names)
	slices.Sort(offsets)
	switch wrong := strings.Join(names, ", "); {
	case wrong == logged:
	case wrong == "":
		n.log.Info("all wall clocks agree with cluster time again")
		return wrong
	default:
		n.log.Warn("wall clocks differ from cluster time; no lease expires because of this, but check the time service of these nodes",
			"wall_clock_minus_cluster_time", strings.Join(offsets, ", "))
		return wrong
	}
	return logged
}

// stragglerGrace is how long the leader waits for more clocks when a majority of the voters has answered.
const stragglerGrace = 50 * time.Millisecond

// askClocks asks servers, including this node, for their clocks. Once a majority has answered, the others have stragglerGrace left. If witness
// is set, it waits for the whole timeout unless a server reports that it has kept cluster time.
func (n *Node) askClocks(ctx context.Context, servers []raft.Server, witness bool) []termAnswer {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
	defer cancel()
	answers := n.askTerms(ctx, servers)
	var heard []termAnswer
	var grace <-chan time.Time
	for range servers {
		select {
		case a := <-answers:
			if a.err == nil {
				heard = append(heard, a)
				witness = witness && a.carried == 0
			}
		case <-grace:
			return heard
		}
		if grace == nil && !witness && len(heard) > len(servers)/2 {
			grace = time.After(stragglerGrace)
		}
	}
	return heard
}

// termAnswer is a node's answer to Term.
type termAnswer struct {
	term    uint64
	wall    wallReport
	carried binding.Time // cluster time by the node's monotonic clock, at the instant of wall; 0: unknown
	voter   bool
	err     error
}

// askTerms asks all servers in parallel for their terms and clocks; this node answers without a call. The channel delivers one answer for each
// server, at the latest when ctx ends.
func (n *Node) askTerms(ctx context.Context, servers []raft.Server) <-chan termAnswer {
	answers := make(chan termAnswer, len(servers))
	for _, s := range servers {
		if string(s.ID) == n.ID() {
			answers <- answered(s, TermReport{Term: n.Term(), Wall: n.deps.Wall(), Clock: n.carriedTime()}, n.instant())
			continue
		}
		go func() { answers <- n.askTerm(ctx, s) }()
	}
	return answers
}

// askTerm asks one node. Its clocks are taken to have been read halfway through the call.
func (n *Node) askTerm(ctx context.Context, s raft.Server) termAnswer {
	id := string(s.ID)
	addr, err := n.grpcAddress(id)
	if err != nil {
		return termAnswer{err: err}
	}
	sent := n.instant()
	r, err := n.deps.Peers.Term(ctx, addr, n.ClusterID())
	if err != nil {
		return termAnswer{err: err}
	}
	if r.NodeID != id {
		return termAnswer{err: errOtherNode(addr, r.NodeID, id)}
	}
	return answered(s, r, (sent+n.instant())/2)
}

// answered converts a server's report, taken at the instant at, to a termAnswer.
func answered(s raft.Server, r TermReport, at time.Duration) termAnswer {
	name := placeOf(s.Address).name
	if name == "" {
		name = string(s.ID)
	}
	return termAnswer{term: r.Term, wall: wallReport{name: name, wall: readWall(r.Wall), at: at}, carried: r.Clock, voter: s.Suffrage == raft.Voter}
}
