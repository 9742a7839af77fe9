package systemtest

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// randomRelay is a relay of a random network.
type randomRelay struct {
	name, id string   // id is empty if the relay sends no relay-id
	policy   []string // the arguments of `relays add`
	senders  []string
	link4    int // the IPv4 link on which the policy lists an address of the relay; 0 if there is none
	// carried has the active leases whose relay data identifies this relay. If none of them is an IPv4 lease, it also has the IPv4 leases of link4
	// that belong to no other relay.
	carried []string
}

// randomNetwork has relays that share links, and the input of `feed push` with the leases of their clients.
type randomNetwork struct {
	relays    []*randomRelay
	six, four strings.Builder
}

func newRandomRelay(r *rand.Rand, network, number int) *randomRelay {
	x := &randomRelay{name: fmt.Sprintf("bng-%d-%d", network, number)}
	home := fmt.Sprintf("2001:db8:ff%02x:%x::", network, number)
	for i := range 1 + r.IntN(3) {
		x.senders = append(x.senders, fmt.Sprint(home, i+1))
	}
	if x.policy = slices.Clone(x.senders); r.IntN(3) == 0 {
		x.policy = []string{home + "/64"}
	}
	if x.link4 = r.IntN(3); x.link4 > 0 {
		x.policy = append(x.policy, fmt.Sprintf("10.%d.%d.%d", network, x.link4, 200+number))
	}
	id := fmt.Sprintf("0003000102005e00%02x%02x", network, number)
	if r.IntN(2) == 0 {
		x.id = id
	}
	if r.IntN(2) == 0 { // the policy may name a relay-id that the relay does not send
		x.policy = append(x.policy, "--relay-id", id)
	}
	return x
}

func newRandomNetwork(r *rand.Rand, network int) *randomNetwork {
	const links = 3
	n := &randomNetwork{}
	for i := range 4 {
		n.relays = append(n.relays, newRandomRelay(r, network, i))
	}
	for link := range links {
		fmt.Fprintf(&n.six, `{"change":"link","link":"l%d-%d","prefixes":["2001:db8:%[1]x:%[2]x::/64"]}`+"\n", network, link)
		fmt.Fprintf(&n.four, `{"change":"link","link":"l%d-%d","prefixes":["10.%[1]d.%[2]d.0/24"]}`+"\n", network, link)
	}
	var unclaimed [links][]string // for each link, the active IPv4 leases that have no relay-id known to the policy
	for host := 1; host <= 60; host++ {
		// There are fewer clients than leases. So some clients have leases behind several relays, or have released the lease behind one relay.
		x, link, mac := n.relays[r.IntN(len(n.relays))], 1+r.IntN(links-1), fmt.Sprintf("02000000%02x%02x", network, r.IntN(20))
		id := ""
		if x.id != "" && r.IntN(5) > 0 {
			id = fmt.Sprintf(`,"relay_id":%q`, x.id)
		}
		to, address := &n.six, fmt.Sprintf("2001:db8:%x:%x::%x", network, link, host)
		client := fmt.Sprintf(`"duid":"00030001%s","iaid":%d`, mac, host)
		relayData := fmt.Sprintf(`,"sender":%q,"relays":[{"link":"2001:db8:%x:%x::ffff","peer":"fe80::1"%s}]`, x.senders[r.IntN(len(x.senders))], network, link, id)
		if r.IntN(3) == 0 {
			to, address, client, relayData = &n.four, fmt.Sprintf("10.%d.%d.%d", network, link, host), fmt.Sprintf(`"mac":%q`, mac), id
		} else if r.IntN(8) == 0 {
			relayData = ""
		}
		fmt.Fprintf(to, `{"address":%q,%s,"valid":7200%s}`+"\n", address, client, relayData)
		if r.IntN(5) == 0 {
			fmt.Fprintf(to, `{"change":"end","address":%q,%s,"reason":"released"}`+"\n", address, client)
		} else if canBeTold := to == &n.six || slices.Contains(x.policy, x.id); canBeTold && relayData != "" {
			// In IPv4, only the relay-id shows which relay a lease has come through.
			x.carried = append(x.carried, address)
		} else if to == &n.four {
			unclaimed[link] = append(unclaimed[link], address)
		}
	}
	for _, x := range n.relays { // these relays never send a query, so only the policy shows their links
		if !slices.ContainsFunc(x.carried, func(a string) bool { return strings.Contains(a, ".") }) {
			x.carried = append(x.carried, unclaimed[x.link4]...)
		}
	}
	return n
}

// TestARelayHasTheSameLeasesEverywhere compares the lease count of each relay with every command and web page that lists the relay's leases.
func TestARelayHasTheSameLeasesEverywhere(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r, c := randtest.New(t), startCluster(t, 1)
	node := c.Nodes[0]
	v := startUI(t, "--cluster", node.GRPC)
	requireSame := func(name string) (leases []string) {
		t.Helper()
		var counted struct{ Leases int }
		// The exit status is ignored. It only says whether the relay would get all its leases.
		_, relay, _ := clitest.Run(t, "relays", name, "--json", "--cluster", node.GRPC)
		errtest.Must(t, json.NewDecoder(strings.NewReader(relay)).Decode(&counted))
		lists := map[string][]string{}
		for _, flag := range []string{"--relay", "--relay-id"} {
			for _, line := range clitest.JSONLines(t, node, "bindings", flag, name) {
				var b struct{ Address string }
				errtest.Must(t, json.Unmarshal([]byte(line), &b))
				lists[flag] = append(lists[flag], b.Address)
			}
		}
		var page struct {
			Verdict struct{ Headline string }
			Clients clientinfo.Customer
		}
		errtest.Must(t, json.Unmarshal([]byte(v.get("leases?format=json&relay="+name, http.StatusOK, "verdict")), &page))
		lists["the list"] = page.Clients.Leases()
		rows, err := csv.NewReader(strings.NewReader(v.get("leases?format=csv&relay="+name, http.StatusOK, "lease,"))).ReadAll()
		errtest.Must(t, err)
		for _, row := range rows[1:] {
			lists["the export"] = append(lists["the export"], row[0])
		}
		_, found, _ := clitest.Run(t, "find", "--json", "--relay", name, "--cluster", node.GRPC)
		for line := range strings.Lines(found) {
			var client clientinfo.Client
			errtest.Must(t, json.Unmarshal([]byte(line), &client))
			lists["find"] = append(lists["find"], client.Leases()...)
		}
		leases = slices.Sorted(slices.Values(lists["--relay"]))
		if len(leases) != counted.Leases || !strings.Contains(page.Verdict.Headline, fmt.Sprintf(" has %d lease", counted.Leases)) {
			t.Errorf("relays counts %d leases for %s, the page says %q, and bindings lists %q", counted.Leases, name, page.Verdict.Headline, leases)
		}
		for _, what := range []string{"--relay-id", "the list", "the export", "find"} {
			if slices.Sort(lists[what]); !slices.Equal(lists[what], leases) {
				t.Errorf("%s of %s has\n%q, but bindings --relay has\n%q", what, name, lists[what], leases)
			}
		}
		return leases
	}
	run := func(args ...string) {
		t.Helper()
		if status, _, errs := clitest.Run(t, args...); status != 0 && status != 3 { // a query may find nothing
			t.Fatalf("leasehold %q: %s", args, errs)
		}
	}
	run("relays", "add", "by-link", "::1", "--cluster", node.GRPC)
	for network := 1; network <= slowtest.Size(4, 30); network++ {
		n := newRandomNetwork(r, network)
		for source, lines := range map[string]string{"six": n.six.String(), "four": n.four.String()} {
			if status, _, errs := pushed(t, c, lines, "--source", source); status != 0 {
				t.Fatal(errs)
			}
		}
		for _, x := range n.relays {
			run(slices.Concat([]string{"relays", "add", x.name, "--cluster", node.GRPC}, x.policy)...)
		}
		for _, x := range n.relays {
			leases := requireSame(x.name)
			if slices.Sort(x.carried); !slices.Equal(leases, x.carried) {
				t.Errorf("%s, added with %q, has\n%q, want\n%q", x.name, x.policy, leases, x.carried)
			}
		}
		listed := strings.Join(clitest.JSONLines(t, node, "relays"), "\n")
		for _, x := range n.relays {
			if hasIPv6 := strings.Contains(strings.Join(x.carried, " "), ":"); hasIPv6 && !strings.Contains(listed, strconv.Quote(x.name)) {
				t.Errorf("relays lacks %s, added with %q", x.name, x.policy)
			}
			if strings.HasSuffix(x.policy[0], "/64") && !slices.Contains(x.policy, "--relay-id") {
				if _, _, errs := clitest.Run(t, "bindings", "--relay", x.senders[0], "--cluster", node.GRPC); !strings.Contains(errs, "one address of "+x.name) {
					t.Errorf("bindings for one address of %s says %q", x.name, errs)
				}
			}
		}
		if network <= 4 { // with more networks, the list could exceed its limit of 200 customers
			run("query", "link-address", fmt.Sprintf("2001:db8:%x:1::", network), "--server", node.LeasequeryTCP)
			if len(requireSame("by-link")) == 0 {
				t.Error("a relay that asks for a link has no leases")
			}
		}
	}
}
