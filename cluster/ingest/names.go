package ingest

import (
	"slices"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// serverName is what an agent's Hello says about its server. A host's name changes with each new container, so the cluster prefers this one.
type serverName struct {
	name    string // empty: the server has none
	servers int    // how many servers its pairs have
	host    string // the name of the agent's host, if the session uses that of the server
}

// chooseName gives the session the name of its server, if it can. The store follows a new name only from format level 11 on, and only at the
// begin of a resync.
func (l *localSession) chooseName(hello *ingestv1.Hello) {
	s := l.service
	if hello.GetServer() == "" || l.hello == "" || s.optional.viewer == nil || !ingestv1.OfAgent(l.session.Epoch) {
		return
	}
	v := s.optional.viewer.View()
	defer v.Release()
	l.server = serverName{name: clip(hello.GetServer(), maxInstance), servers: int(hello.GetServers())}
	if former := v.AgentOfSession(l.session.Source, l.session.Epoch); s.level() >= fsm.PairLevel && (former == "" || former == l.server.name) {
		l.server.host, l.hello, l.instance = l.hello, l.server.name, &l.server.name
	}
}

// awaitsName reports whether the agent needs a new epoch to get the name of its server.
func (l *localSession) awaitsName() bool { return l.server.name != "" && l.server.host == "" }

// replacedAgent returns the name of a host whose agent is absent, although all servers of this session's pair have an agent. That remains
// when a pod is upgraded. connected has the names of the source's sessions.
func (l *localSession) replacedAgent(known []proof.Agent, connected []string) (name string) {
	present := 0
	for _, a := range known {
		if slices.Contains(connected, a.Agent) {
			present++
		} else if a.Host == "" {
			name = a.Agent
		}
	}
	if l.server.host == "" || present < max(l.server.servers, 2) {
		return ""
	}
	return name
}
