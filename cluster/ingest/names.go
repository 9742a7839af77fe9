package ingest

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// serverName is what an agent's Hello says about its server. A host's name changes with each new container, so the cluster prefers this one.
type serverName struct {
	name    string // empty: the server has none
	servers int    // how many servers its pairs have
	host    string // the name of the agent's host, if the session uses that of the server
}

// chooseName gives an agent's session the name of its DHCP server, if the hello has that name. The store accepts a new name only when a resync begins. So
// chooseName does not rename a session that the store already knows under a different name.
func (l *localSession) chooseName(hello *ingestv1.Hello) {
	s := l.service
	if hello.GetServer() == "" || l.hello == "" || !ingestv1.OfAgent(l.session.Epoch) {
		return
	}
	v := s.sessions.View()
	defer v.Release()
	l.server = serverName{name: clip(hello.GetServer(), maxInstance), servers: int(hello.GetServers())}
	if status, _ := v.Proofs(l.session.Source); l.nameIsTaken(status.Agents) {
		l.server.name = l.hello
	} else if own := l.keptName(status.Agents); own != "" {
		l.server.name = own
	}
	if former := v.AgentOfSession(l.session.Source, l.session.Epoch); former == "" || former == l.server.name {
		l.server.host, l.hello, l.instance = l.hello, l.server.name, &l.server.name
	}
}

// nameIsTaken reports whether the agent has worked under the name of its host, and one on another host has the name of its server. Two pairs of one
// source may both have a server1.
func (l *localSession) nameIsTaken(known []proof.Agent) bool {
	takes := func(name, host string) bool { return name == l.server.name && host != "" && host != l.hello }
	connected := func(other *localSession) bool {
		return other.session.Source == l.session.Source && takes(other.server.name, other.server.host)
	}
	return slices.ContainsFunc(known, func(a proof.Agent) bool { return a.Agent == l.hello && a.Complete > 0 && a.Partner != proof.None }) &&
		(slices.ContainsFunc(known, func(a proof.Agent) bool { return takes(a.Agent, a.Host) }) || slices.ContainsFunc(l.service.local.provers(), connected))
}

// awaitsName reports whether the agent needs a new epoch to get the name of its server.
func (l *localSession) awaitsName() bool { return l.server.name != "" && l.server.host == "" }

// follows reports whether this session may be the absent agent a under a new name: it has the same host, and began after a's last proof.
func (l *localSession) follows(a proof.Agent) bool {
	return l.server.host == a.Host && l.since >= a.Complete
}

// checkRoom refuses an agent that its source has no room for, and shows that to operators. The state machine would refuse it too, but only
// after its batches are in the log.
func (l *localSession) checkRoom() error {
	if l.hello == "" || !ingestv1.OfAgent(l.session.Epoch) {
		return nil
	}
	err := l.service.sessions.CheckRoom(l.session.Source, store.Statement{Epoch: l.session.Epoch, Agent: l.hello, Host: l.server.host})
	if err == nil {
		return nil
	}
	l.service.reports.refuse(l, err.Error())
	return status.Error(codes.ResourceExhausted, err.Error())
}

// replacedAgent returns the name of an agent that is absent, although all servers of the source's pairs have an agent; "" if there is none.
// The name of a host remains when a pod is upgraded. The name of a server remains when that server is renamed: it is returned only if wasRenamed
// is true for it. A dhcpd counts a partner once for each of its addresses, so servers may be too many: a renamed server that has its host to itself
// needs only one partner with an agent. known are the agents in the store, and sessions those that are connected.
func replacedAgent(known []proof.Agent, sessions []*localSession, wasRenamed func(proof.Agent) bool) string {
	servers, present := 0, 0
	var absent []proof.Agent
	hosts, names := map[string]bool{}, map[string]int{} // the hosts of the present agents; how many names each host has
	for _, a := range known {
		names[a.Host]++
		switch i := slices.IndexFunc(sessions, func(l *localSession) bool { return l.agent() == a.Agent }); {
		case i < 0:
			absent = append(absent, a)
		case a.Complete > 0: // it has sent all its leases
			servers, present = max(servers, sessions[i].server.servers), present+1
			hosts[a.Host] = true
		}
	}
	for _, a := range absent {
		hasOwnHost := a.Host != "" && names[a.Host] == 2 && len(hosts) > 1 // the old name and the new one
		if (a.Host == "" || wasRenamed(a)) && a.MayBeRenamed && servers > 1 && (present >= servers || hasOwnHost) {
			return a.Agent
		}
	}
	return ""
}

// keptName returns the name that the agent's host has had so far, if its server now asks for the name of a server on another host; otherwise "".
// A dhcpd does so when the roles of its failover pair are swapped.
func (l *localSession) keptName(known []proof.Agent) string {
	taken := slices.ContainsFunc(known, func(a proof.Agent) bool { return a.Agent == l.server.name && a.Host != "" && a.Host != l.hello })
	if i := slices.IndexFunc(known, func(a proof.Agent) bool { return a.Host == l.hello && !a.MayBeRenamed }); taken && i >= 0 {
		return known[i].Agent
	}
	return ""
}
