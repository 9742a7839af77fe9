package ingest

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/proof"
)

func TestAHostIsReplacedOnlyWhenAllServersHaveAnAgent(t *testing.T) {
	// Capitals are names of servers, and H is a hub of two. + is connected; ? has given no proof since a new agent came.
	for agents, want := range map[string]string{
		"A+ b?": "", "A+ B": "", "a+ b+ c?": "", "A+ a+ b": "", "A+ H+ b?": "", "A+ B+ C?": "", "A+ B+ h": "",
		"A+ R?": "", "A+ B+ R": "", "A+ B+ R?": "R", // R had the host of the session that asks
		"A+ a? b+": "a", "A+ B+ b?": "b", "A+ B+ H+ h?": "h",
	} {
		var known []proof.Agent
		var sessions []*localSession
		for word := range strings.FieldsSeq(agents) {
			a := proof.Agent{Agent: word[:1], Complete: 1, MayBeRenamed: word[1:] == "?"}
			servers := 0
			if a.Agent < "a" {
				a.Host, servers = "pod", 2+strings.Count(word, "H")
			}
			if known = append(known, a); word[1:] == "+" {
				sessions = append(sessions, &localSession{hello: a.Agent, server: serverName{servers: servers}})
			}
		}
		if got := replacedAgent(known, sessions, func(a proof.Agent) bool { return a.Agent == "R" }); got != want {
			t.Errorf("%s: replaces %q, want %q", agents, got, want)
		}
	}
}

func TestARenamedServerNeedsNoCountOfItsPartners(t *testing.T) {
	// Each word is a name and a host; + is connected. All count three servers, as do two dhcpd with two addresses each. O was on the host that asks.
	for agents, want := range map[string]string{
		"O1 N1+ B2+": "O", "O1 P2 N1+ Q2+": "O",
		"O1 N1+": "", "O1 N1+ B2": "", "O1 N1+ B1+": "", "O1 P1 N1+ B2+": "", "O1 N1+ B1+ C2+ D2": "O", "P3 N1+ B2+": "",
	} {
		var known []proof.Agent
		var sessions []*localSession
		for word := range strings.FieldsSeq(agents) {
			a := proof.Agent{Agent: word[:1], Complete: 1, MayBeRenamed: word[2:] != "+"}
			a.Host = word[1:2]
			if known = append(known, a); !a.MayBeRenamed {
				sessions = append(sessions, &localSession{hello: a.Agent, server: serverName{servers: 3}})
			}
		}
		if got := replacedAgent(known, sessions, func(a proof.Agent) bool { return a.Host == "1" }); got != want {
			t.Errorf("%s: replaces %q, want %q", agents, got, want)
		}
	}
}

func TestServerCannotTakeItsPartnersName(t *testing.T) {
	known := []proof.Agent{{Agent: "primary", Host: "one"}, {Agent: "secondary", Host: "two"}}
	for _, tc := range []struct{ host, asks, want string }{
		{"one", "secondary", "primary"}, {"one", "primary", ""}, {"one", "other", ""}, {"new", "secondary", ""},
	} {
		l := localSession{hello: tc.host, server: serverName{name: tc.asks}}
		if got := l.keptName(known); got != tc.want {
			t.Errorf("host %s asks for %s: keeps %q, want %q", tc.host, tc.asks, got, tc.want)
		}
	}
}
