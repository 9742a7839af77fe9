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
			a := proof.Agent{Record: proof.Record{Agent: word[:1], Complete: 1}, MayBeRenamed: word[1:] == "?"}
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
