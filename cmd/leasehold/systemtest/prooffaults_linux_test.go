package systemtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clitest"
)

// note puts a fault into the log, with the time that the book's reports use.
func (h *proofHistory) note(fault, where string) {
	h.t.Helper()
	h.faults[fault]++
	h.t.Logf("%s %s: %s", time.Now().Format(eventTime), where, fault)
}

// chapter lets faults overlap. It spares some sites: one absent agent silences all queries by MAC address, and would hide the others' faults.
func (h *proofHistory) chapter() {
	sites := slices.Clone(h.sites)
	h.random.Shuffle(len(sites), func(i, j int) { sites[i], sites[j] = sites[j], sites[i] })
	sites = sites[:1+h.random.IntN(len(sites))]
	for range 5 {
		for _, s := range sites {
			h.disturb(s)
		}
		if h.random.IntN(4) == 0 {
			h.killLeader()
		}
		longest := time.Second
		if h.random.IntN(4) == 0 { // leases run out in the cluster, while their clients renew them
			longest = historyLifetime
		}
		historyPause(h.t.Context(), time.Duration(h.random.Int64N(int64(longest))))
	}
}

func (h *proofHistory) disturb(s *proofSite) {
	v := s.servers[h.random.IntN(len(s.servers))]
	h.disturbed[s] = true
	if len(s.servers) == 2 && h.random.IntN(3) == 0 {
		if h.cut.Store(!h.cut.Load()); h.cut.Load() {
			h.note("pair cut", s.name)
			h.wasCut = true
			h.Lab.CutBoth(s.servers[0].host, s.servers[1].host)
		} else {
			h.note("pair mended", s.name)
			h.Lab.Heal()
		}
	}
	switch choice, away := h.random.IntN(10), v.frozen || !v.agent.Running(); {
	case choice == 0:
		h.loseFile(s, v)
	case choice == 1:
		h.note("server restarted", v.host.Name)
		v.server.Stop(time.Minute)
		v.start(h.t)
	case choice < 5:
	case away:
		h.bringAgentBack(v)
	case choice < 7:
		h.note("agent frozen", v.host.Name)
		v.agent.Freeze()
		v.frozen = true
	case choice < 9:
		h.note("agent killed", v.host.Name)
		v.agent.Kill()
	default:
		h.note("agent stopped", v.host.Name)
		v.agent.Stop(time.Minute)
	}
}

func (h *proofHistory) bringAgentBack(v *proofServer) {
	switch {
	case v.frozen:
		h.note("agent thawed", v.host.Name)
		v.agent.Thaw()
		v.frozen = false
	case !v.agent.Running():
		h.note("agent started", v.host.Name)
		v.startAgent(h.t)
	}
}

// loseFile restarts a server without its leases. Its clients go on using them.
func (h *proofHistory) loseFile(s *proofSite, v *proofServer) {
	h.note("file lost", v.host.Name)
	v.server.KillGroup()
	v.removeLeases(h.t)
	h.lost[s] = time.Now()
	if !s.free.IsValid() {
		// DHCPv4 has silence for a renewal that nobody knows any more. DHCPv6 has none: the lease lasts as long as the cluster knows.
		h.book.each(s, func(u *tenure) {
			if u.told.Before(u.until) {
				u.until = u.told
			}
		})
	}
	if len(s.servers) == 2 && h.wasCut && (v.frozen || !v.agent.Running()) {
		// The partner gives back all leases but those of the cut, so nothing shows the loss: see Limits in docs/ipv4.md.
		h.book.each(s, func(u *tenure) { u.until = h.lost[s] })
	}
	v.start(h.t)
}

// killLeader keeps a majority: the node that was killed before comes back first.
func (h *proofHistory) killLeader() {
	h.startNodes()
	leader := h.Leader(h.t)
	h.note("leader killed", leader.Name)
	leader.Kill()
}

func (h *proofHistory) startNodes() {
	for _, n := range h.Nodes {
		if !n.Running() {
			n.Start()
		}
	}
	h.AwaitReady(h.t)
}

// heal ends all faults, and waits until every node answers for a free address of every site.
func (h *proofHistory) heal() {
	h.Lab.Heal()
	h.cut.Store(false)
	h.wasCut = false
	for _, s := range h.sites {
		for _, v := range s.servers {
			h.bringAgentBack(v)
		}
	}
	h.startNodes()
	for _, s := range h.sites {
		if h.disturbed[s] && s.lifetime > historyLifetime {
			h.cure(s, h.lost[s])
		}
		for _, n := range h.Nodes {
			if s.free.IsValid() {
				h.awaitAnswer(n, s.free, answerUnassigned)
			}
		}
	}
	clear(h.lost)
	clear(h.disturbed)
	h.note("healed", "all")
	historyPause(h.t.Context(), time.Second) // queries by MAC address get a "no" only in such times
}

// cure ends the doubt after a loss, which for long leases would outlast the test. The operator's command says that no client uses a lost lease,
// so those clients are switched off first. There can be doubt without a loss, too: dnsmasq records no release, so a client that leaves while
// the agent is away looks like a lost lease.
func (h *proofHistory) cure(s *proofSite, lost time.Time) {
	historyPause(h.t.Context(), 2*time.Second) // the agent that is back gets its chance to say a wrong "no"
	if lost.IsZero() && answerWithin(h.asker.byAddress(h.Nodes[0], s.free), time.Second) == answerUnassigned {
		return
	}
	h.book.each(s, func(u *tenure) {
		if u.requested.Before(lost) {
			u.until = lost
		}
	})
	h.note("missing leases forgotten", s.name)
	var last string
	clitest.Until(h.t, clitest.Deadline(h.t, time.Minute), "the cure ends the doubt of "+s.name, func() bool {
		out, err := h.relay.TryRun(clitest.Binary(h.t), "sources", "forget", s.name, "--missing", h.clusterFlag())
		if said := fmt.Sprint(out, err); err != nil && said != last {
			h.t.Log(said)
			last = said
		}
		return answerWithin(h.asker.byAddress(h.Nodes[0], s.free), time.Second) == answerUnassigned
	})
}
