package browsertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// relayedFile is a Kea lease file with one lease behind the relay bng-7. It is a format string, whose %d takes the lease's expiry.
var relayedFile = strings.Replace(keaFile, `"peer":"fe80::100"`, `"peer":"fe80::100"&#x2c"options":"0x0035000A`+relayID+`"`, 1)

// startAgent starts an agent of the source kea-a, with a lease file of its own.
func (s *scene) startAgent(name string) *process {
	file := filepath.Join(s.t.TempDir(), "kea-leases6.csv")
	errtest.Must(s.t, os.WriteFile(file, fmt.Appendf(nil, relayedFile, time.Now().Unix()+7200), 0o644))
	return start(s.t, "feed", "kea", "--leases", file, "--source", "kea-a", "--instance", name, "--cluster", strings.Join(s.cluster.GRPC(), ","))
}

// applyPolicy applies a policy with the relay bng-7 and one access rule for this relay. The parameter fields has further YAML fields for the rule.
func (s *scene) applyPolicy(fields string) {
	file := filepath.Join(s.t.TempDir(), "policy.yaml")
	errtest.Must(s.t, os.WriteFile(file, fmt.Appendf(nil, "relays: [{name: bng-7, addresses: ['::1'], relay_id: %q}]\nrequestors: [{name: partner, prefixes: ['::1/128'], %s}]\n", relayID, fields), 0o644))
	command(s.t, 0, "policy", "apply", file, "--force", "--cluster", strings.Join(s.cluster.GRPC(), ","))
}

// TestPageNamesTheCause checks that the page names the real cause of a relay's problem: the access rule, the source or the nodes. The page must not blame
// the relay.
func TestPageNamesTheCause(t *testing.T) {
	s := newScene(t, 3, "requestors=[]")
	s.startAgent("kea1")
	second := s.startAgent("kea2")

	s.applyPolicy(`restricted: {links: ["2001:db8:9::/64"]}`)
	s.open(parts["relay"])
	s.await("a failed rehearsal", ".rehearsal", "hides leases")
	s.await("its finding", ".verdict", "may be affected")
	errtest.Must(t, errors.Join(s.has("h1", "bng-7 would not get all of its leases"), s.is(`!/gets no/.test(document.body.innerText)`)))
	errtest.Must(t, s.is(`document.body.innerText.split("hides leases").length == 2`))
	s.tour("hidden", map[string]string{"relay": parts["relay"], "relays": "relays", "overview": ""})

	s.applyPolicy("query_types: [address]")
	s.open(parts["relay"])
	s.await("a query that would be refused", ".steps", "It would be refused")
	errtest.Must(t, s.is(`document.querySelectorAll(".finding[data-id=relay-incomplete]").length == 1`))

	s.applyPolicy("")
	s.await("that the finding has ended", "h1", "has not asked")
	s.await("a whole rehearsal", ".rehearsal [data-state=ok]", "would get 1 of 1")
	s.inspect("whole-relay")

	s.ask(0, "relay-id", relayID)
	s.await("a served relay", "h1", "is served")
	second.stop()
	s.open("")
	s.await("the source whose agent is gone", ".flow", "an agent is gone")
	errtest.Must(t, s.is(`!document.body.innerText.includes("no whole answer")`))
	s.tour("one-agent", map[string]string{"overview": "", "sources": "sources"})

	s.open("nodes")
	errtest.Must(t, s.is(`getSelection().selectAllChildren(document.querySelector("h1")), true`))
	errtest.Must(t, errors.Join(s.cluster.Nodes[1].Kill(), s.cluster.Nodes[2].Kill()))
	s.await("that it is paused", "#lost", "paused")
	s.open("links")
	s.await("why the links are not current", ".verdict:not([data-state=ok])", "no leader")

	errtest.Must(t, errors.Join(s.cluster.Nodes[0].Kill(), s.cluster.Nodes[0].Start()))
	s.await("that the node cannot count", "h1", "cannot give this page")
	s.await("why", ".finding[data-id=no-quorum]", "no-quorum")
	s.inspect("alone-links")
}
