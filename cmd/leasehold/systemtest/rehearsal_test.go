package systemtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func rehearsedRelayID(n int) string { return fmt.Sprintf("0003000102005e0053%02x", n) }

// randomRelayedLeases returns the input of `feed push` for three links of each family. Some leases have come through two relays.
func randomRelayedLeases(r *rand.Rand) (six, four string) {
	for link := range 3 {
		six += fmt.Sprintf(`{"change":"link","link":"l%d","prefixes":["2001:db8:%[1]d::/64"]}`+"\n", link)
		four += fmt.Sprintf(`{"change":"link","link":"l%d","prefixes":["10.0.%[1]d.0/24"]}`+"\n", link)
	}
	for host := 1; host <= 120; host++ {
		link, mac, id := r.IntN(3), fmt.Sprintf("0200000000%02x", r.IntN(60)), ""
		if r.IntN(40) > 0 {
			id = fmt.Sprintf(`,"relay_id":%q`, rehearsedRelayID(r.IntN(3)))
		}
		relays := fmt.Sprintf(`{"link":"2001:db8:%d::%d","peer":"fe80::%x"%s}`, link, 1+r.IntN(2), host, id)
		if r.IntN(3) == 0 {
			relays = fmt.Sprintf(`{"link":"::","peer":"3fff::%d"},%s`, r.IntN(3), relays)
		}
		six += fmt.Sprintf(`{"address":"2001:db8:%d::1:%x","duid":"00030001%s","iaid":%d,"valid":7200,"sender":"3fff::%d","relays":[%s]}`+"\n", link, host, mac, host, r.IntN(3), relays)
		four += fmt.Sprintf(`{"address":"10.0.%d.%d","mac":%q,"valid":7200%s}`+"\n", link, host, mac, id)
	}
	return six, four
}

func randomStanza(r *rand.Rand) string {
	some := func(key string, values ...string) string {
		if values = slices.DeleteFunc(values, func(string) bool { return r.IntN(2) == 0 }); len(values) == 0 || r.IntN(3) == 0 {
			return ""
		}
		return fmt.Sprintf("%s: ['%s'], ", key, strings.Join(values, "', '"))
	}
	stanza := "name: all, prefixes: ['::1/128', '127.0.0.1/32'], "
	if r.IntN(3) == 0 {
		stanza += some("query_types", "address", "relay-id", "link-address")
	}
	if r.IntN(5) > 0 {
		stanza += "restricted: {" + some("links", "2001:db8::/64", "2001:db8:1::/48", "2001:db8:2::/64", "10.0.0.0/23", "10.0.2.0/24") +
			some("relay_ids", rehearsedRelayID(0), rehearsedRelayID(1)) + some("addresses", "3fff::1", "3fff::2", "2001:db8:1::1") + "}"
	}
	return "{" + stanza + "}"
}

// TestRehearsalEqualsTheAnswer checks the rehearsal, which is a node's prediction of how many leases a relay would get. The test sends the relay's
// real queries in both families, and counts the leases that are missing in the answers. The rehearsal must give the same counts.
func TestRehearsalEqualsTheAnswer(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r, c := randtest.New(t), startConfigured(t, localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 1, IPv4: true, Set: []string{"requestors=[]"}})
	node, address := c.Nodes[0], regexp.MustCompile(`"((?:2001:db8:[0-9:]*:1:|10\.0\.\d\.)[0-9a-f]+)"`)
	six, four := randomRelayedLeases(r)
	for source, lines := range map[string]string{"six": six, "four": four} {
		if status, _, errs := pushed(t, c, lines, "--source", source, "--resync"); status != 0 {
			t.Fatal(errs)
		}
	}
	outcomes := map[bool]int{}
	for range slowtest.Size(25, 200) {
		id := rehearsedRelayID(r.IntN(3))
		policy := fmt.Sprintf("{relays: [{name: bng, addresses: ['::1', 127.0.0.1], relay_id: '%s'}], requestors: [%s]}", id, randomStanza(r))
		untilSaid(t, c, 0, "version", "policy", "apply", "--force", policyFile(t, policy))
		_, found, err := nodeclient.ListRelays(t.Context(), &cli.AdminCall{Cluster: c.GRPC(), Timeout: time.Minute}, &adminv1.ListRelaysRequest{Name: "bng"})
		errtest.Must(t, err)
		_, answer6, _ := clitest.Run(t, "query", "relay-id", id, "--json", "--rounds", "1", "--server", node.LeasequeryTCP)
		_, answer4, _ := clitest.Run(t, "query", "relay-id", id, "-4", "--json", "--rounds", "1", "--server", node.DHCPv4)
		arrived, missing := map[string]bool{}, map[bool]uint64{}
		for _, match := range address.FindAllStringSubmatch(answer6+answer4, -1) {
			arrived[match[1]] = true
		}
		for _, line := range clitest.JSONLines(t, node, "bindings", "--relay", "bng") {
			var b struct{ Address string }
			if errtest.Must(t, json.Unmarshal([]byte(line), &b)); !arrived[b.Address] {
				missing[strings.Contains(b.Address, ".")]++
			}
		}
		if all := found[0].GetRehearsals(); len(all) != 2 || all[0].GetMissing() != missing[false] || all[1].GetMissing() != missing[true] {
			t.Fatalf("the answers lack %d IPv6 and %d IPv4 leases, and the rehearsals are %v, with\n%s", missing[false], missing[true], all, policy)
		}
		if status, out, _ := clitest.Run(t, "relays", "bng", "--cluster", node.GRPC); (status == 0) != (len(missing) == 0) {
			t.Fatalf("the exit status is %d, and %v leases are missing:\n%s", status, missing, out)
		}
		outcomes[missing[true] == 0]++
	}
	t.Logf("IPv4 answers, by whether they were whole: %v", outcomes)
}

// TestRehearsalNeedsNoQuery checks that a node predicts which leases a relay would get, even if the relay has never sent a query.
func TestRehearsalNeedsNoQuery(t *testing.T) {
	s := newRelayScene(t, 1, "requestors=[]")
	s.push(0, 10, sceneLease(sceneRelay))
	const relays = "relays: [{name: bng, addresses: ['::1'], relay_id: '" + sceneRelayID + "'}]\n"
	apply := func(status int, want, text string, flags ...string) {
		t.Helper()
		untilSaid(t, s.c, status, want, append([]string{"policy", "apply", policyFile(t, relays+text)}, flags...)...)
	}
	apply(0, "has version 1", "")
	s.says("::1 would get 10 of 10 IPv6 leases by relay-id", "relays", "bng")
	for stanza, why := range map[string]string{
		"restricted: {links: ['3fff::/64']}": "the stanza partner hides leases on 2001:db8:7::/64",
		"query_types: [link-address]":        "with the stanza partner it is refused",
	} {
		partner := "requestors: [{name: partner, prefixes: ['::/64'], " + stanza + "}]"
		apply(1, "bng would lose 10 of its 10 IPv6 leases: "+why, partner, "--dry-run")
		apply(1, "bng would lose 10", partner)
		s.healthy()
		apply(0, "bng would lose 10", partner, "--force")
		untilSaid(t, s.c, 1, "would get 0 of 10 IPv6 leases by relay-id: "+why, "relays", "bng")
		s.until(true, "warning relay-incomplete bng", why)
		s.says("version", "policy", "rollback")
	}
	apply(1, "was made from version 0", "version: 0\nrelay_data: always")
	apply(0, "has version 6", "relay_data: always")
}
