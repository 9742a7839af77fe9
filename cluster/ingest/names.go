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

// replacedAgent returns the name of a host whose agent is absent, although all servers of the source's pairs have an agent; "" if there is none.
// Such a name remains when a pod is upgraded. known are the agents in the store, and sessions those that are connected.
func replacedAgent(known []proof.Agent, sessions []*localSession) string {
	servers, present, named := 0, 0, 0
	var absent []proof.Agent
	for _, a := range known {
		switch i := slices.IndexFunc(sessions, func(l *localSession) bool { return l.agent() == a.Agent }); {
		case i < 0:
			absent = append(absent, a)
		case a.Host != "":
			servers, present, named = max(servers, sessions[i].server.servers, 2), present+1, named+1
		default:
			present++
		}
	}
	for _, a := range absent {
		// An agent without a server's name may be a second one at the same server. Then the absent one must have left when a new one came.
		if a.Host == "" && named > 0 && (named >= servers || present >= servers && a.MayBeRenamed) {
			return a.Agent
		}
	}
	return ""
}
