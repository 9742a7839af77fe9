package systemtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// note records a fault that is about to begin at a site or one of its hosts. One at any other place concerns all sites.
func (h *proofHistory) note(fault, where string) {
	h.t.Helper()
	h.faults[fault]++
	line := stampEvent("== %s: %s", where, fault)
	h.t.Log(line)
	sites := h.sites
	for _, s := range h.sites {
		if s.name == where || slices.ContainsFunc(s.servers, func(v *proofServer) bool { return v.host.Name == where }) {
			sites = []*proofSite{s}
		}
	}
	for _, s := range sites {
		h.judge.noteFault(s, line)
		h.setCalm(s, false)
	}
}

func (h *proofHistory) cutPair(s *proofSite) {
	h.note("pair cut", s.name)
	h.Lab.CutBoth(s.servers[0].host, s.servers[1].host)
	h.cut[s] = true
}

func (h *proofHistory) mendPair(s *proofSite) {
	h.note("pair mended", s.name)
	h.Lab.Mend(s.servers[0].host, s.servers[1].host)
	delete(h.cut, s)
}

func (h *proofHistory) stopAgent(v *proofServer) {
	h.note("agent stopped", v.host.Name)
	h.judge.noteGap(v)
	v.agent.Thaw()
	v.agent.Stop(proofPatience)
	v.frozen = false
}

func (h *proofHistory) killAgent(v *proofServer) {
	h.note("agent killed", v.host.Name)
	h.judge.noteGap(v)
	v.agent.Kill()
}

func (h *proofHistory) freezeAgent(v *proofServer) {
	h.note("agent frozen", v.host.Name)
	v.agent.Freeze()
	v.frozen = true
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

func (h *proofHistory) restartServer(v *proofServer) {
	h.note("server restarted", v.host.Name)
	v.stop()
	v.start(h.t)
}

// loseFile restarts a server without its leases. Its clients go on using them.
func (h *proofHistory) loseFile(v *proofServer) {
	h.note("file lost", v.host.Name)
	h.judge.noteGap(v)
	v.server.KillGroup()
	h.judge.removeLeases(v)
	v.start(h.t)
}

// deleteLease is an operator's command to one Kea, which does not tell its partner. In a database, the operator deletes the row.
func (h *proofHistory) deleteLease(v *proofServer, address netip.Addr) error {
	if v.site.database != nil {
		h.deleteRow(v.site, address)
		return nil
	}
	h.note("lease deleted", v.host.Name)
	h.judge.noteEvent(v.site, address, "an operator deletes it at %s", v.host.Name)
	command, arguments := "lease4-del", fmt.Sprintf(`"ip-address": "%v"`, address)
	if v.site.ipv6 {
		command, arguments = "lease6-del", arguments+`, "type": "IA_PD"`
	}
	_, err := v.callKea(command, arguments)
	return err
}

func (h *proofHistory) wipeLeases(v *proofServer) error {
	h.note("leases wiped", v.host.Name)
	command := "lease4-wipe"
	if v.site.ipv6 {
		command = "lease6-wipe"
	}
	_, err := v.callKea(command, `"subnet-id": 1`)
	return err
}

// beginMaintenance and endMaintenance take the steps of docs/maintenance.md.
func (h *proofHistory) beginMaintenance(v *proofServer) {
	h.note("maintenance begun", v.host.Name)
	v.stop()
	h.stopAgent(v)
	h.judge.setCounting(v, false)
	h.commandOnce("maintenance", v.site.name, v.name)
	v.inMaintenance = true
}

func (h *proofHistory) endMaintenance(v *proofServer) {
	h.note("maintenance ended", v.host.Name)
	v.startAgent(h.t)
	v.start(h.t)
	h.awaitCounting(v)
	v.inMaintenance = false
}

// commandOnce runs a command of `leasehold sources`, as an operator does: again only if it has failed, as in an election.
func (h *proofHistory) commandOnce(args ...string) {
	var err error
	for range 3 {
		h.AwaitReady(h.t)
		if _, err = h.runSources(args...); err == nil {
			return
		}
		h.t.Log(stampEvent("%v", err))
	}
	errtest.Must(h.t, err)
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

// heal ends all faults, and waits until all pairs work and every node answers for a free address of every site.
func (h *proofHistory) heal() {
	h.startNodes()
	for _, s := range h.sites {
		if h.cut[s] {
			h.mendPair(s)
		}
		h.bringDatabaseBack(s)
		for _, v := range s.servers {
			if v.inMaintenance {
				h.endMaintenance(v)
			} else if !v.server.Running() {
				h.t.Logf("%s has crashed: %v\n%s", v.host.Name, v.server.Err(), v.readServerLog())
				h.restartServer(v)
			}
			h.bringAgentBack(v)
		}
	}
	for _, s := range h.sites {
		h.awaitContact(s)
		h.awaitProof(s)
		h.judge.noteReading(s)
	}
}

// awaitContact waits until a pair works. Servers can hang, or wait for minutes before they connect again; an operator then restarts them.
func (h *proofHistory) awaitContact(s *proofSite) {
	begin, long := time.Now(), 25*time.Second
	h.await(s, "the pair works", func() (netip.Addr, bool) {
		if time.Since(begin) > long {
			long *= 3
			// Such a dhcpd and a partner in the state recover wait for each other, until both begin anew.
			stuck := s.program == "dhcpd" && slices.ContainsFunc(s.servers, func(v *proofServer) bool { return h.judge.readFailoverState(v) == "recover-done" })
			for _, v := range s.servers {
				if stuck {
					v.server.KillGroup()
				}
			}
			for _, v := range s.servers {
				if stuck {
					h.loseFile(v)
				} else {
					h.restartServer(v)
				}
			}
		}
		return s.free, s.pair == "" || !slices.ContainsFunc(s.servers, func(v *proofServer) bool {
			if s.program == "dhcpd" {
				return h.judge.readFailoverState(v) != "normal"
			}
			state, _ := v.callKea("ha-heartbeat", "") // empty after an error
			return state != s.pair
		})
	})
}

// awaitProof waits until the cluster has all that the servers of a site have written so far.
func (h *proofHistory) awaitProof(s *proofSite) {
	if begin := time.Now(); s.ipv6 {
		h.await(s, "the agents have looked", func() (netip.Addr, bool) { return s.link, h.showSource(s).CompleteMS > begin.UnixMilli() })
		return
	}
	if s.lifetime > time.Minute || s.pair == "failover" { // dhcpd may pass on an offer as a lease of two minutes
		h.cure(s)
	}
	for _, n := range h.Nodes {
		h.awaitAnswer(n, s, s.free, answerUnassigned)
	}
}

// cure ends the doubt after a loss, which lasts for a lease time. It runs the command once, if the cluster proposes it.
// All agents must have looked first. Each reports what it has seen of a loss, and a report after the command begins a new doubt.
func (h *proofHistory) cure(s *proofSite) {
	begin, proposed := time.Now(), false
	h.await(s, "the cluster answers, or proposes a cure", func() (netip.Addr, bool) {
		if answerWithin(h.asker.byAddress(h.Nodes[0], s.free), udp.DefaultHold) == answerUnassigned {
			return s.free, true
		}
		shown := h.showSource(s)
		proposed = strings.Contains(shown.Doubt, "--missing") && shown.CompleteMS > begin.UnixMilli()
		return s.free, proposed
	})
	if proposed {
		h.note("missing leases forgotten", s.name)
		h.commandOnce("forget", s.name, "--missing")
	}
}
