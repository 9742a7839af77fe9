package browsertest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const (
	relayID = "0003000102005e005307"
	markup  = "<img src=x onerror=alert(1)>"
)

// keaFile is a lease file with one lease, and a verb for its end.
const keaFile = `address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source
2001:db8:2000::1,00:03:00:01:02:00:00:00:01:00,7200,%d,1,3600,0,1,128,0,0,smith,,0,{"ISC":{"relays":[{"hop":0&#x2c"link":"2001:db8:2000::ff"&#x2c"peer":"fe80::100"}]}},,
`

// The pages of each kind, by name.
var (
	lists = map[string]string{"overview": "", "findings": "findings", "events": "events", "relays": "relays", "links": "links", "sources": "sources", "nodes": "nodes"}
	parts = map[string]string{"relay": "relay?name=bng-7", "client": "search?q=miller", "search": "search?q=olt-3", "nobody": "search?q=nobody", "missing": "missing",
		"rule": "rule?id=relay-refused", "link": "link?prefix=2001:db8:1000::/64"}
)

// leases are the input of `leasehold feed push`: a link, and on it an ordinary client and three whose host name and port are no ordinary text.
func leases() string {
	lines := `{"change":"link","link":"vlan7","prefixes":["2001:db8:1000::/64"],"pools":["2001:db8:a000::/52"]}` + "\n"
	for i, c := range []struct{ host, port string }{{"miller", "pon 1/3/12"}, {markup, markup}, {"=1+1", "=1+1"}, {"a\u202egpj", "b\u202egpj"}} {
		for _, lease := range []string{`"address":"2001:db8:1000::%d"`, `"prefix":"2001:db8:a000:%d00::/56"`} {
			lines += fmt.Sprintf(`{`+lease+`,"duid":"0003000102000000000%[1]d","iaid":1,"preferred":3600,"valid":7200,"link":"vlan7","options":[{"code":39,"data":"00%02x%x00"}],`+
				`"relays":[{"link":"2001:db8:1000::ff","peer":"fe80::%[1]d","relay_id":%[4]q,"interface_id":"%x","remote_id":"32473:%x","subscriber_id":"%x"}]}`+"\n",
				i+1, len(c.host), c.host, relayID, c.port, fmt.Sprint("olt-3/", i+1), fmt.Sprint("contract-", 4711+i))
		}
	}
	return lines
}

// fullLink is a link whose only prefix is delegated.
const fullLink = `{"change":"link","link":"vlan8","prefixes":["2001:db8:8::/64"],"pools":["2001:db8:b000::/56"]}
{"prefix":"2001:db8:b000::/56","duid":"00030001020000000800","iaid":1,"valid":7200,"link":"vlan8"}
`

// scene is a cluster with its agent and its page, and a browser that shows the page.
type scene struct {
	*browser
	cluster       *localcluster.Cluster
	agent, server *process
	leaseFile     string
}

// newScene starts a cluster, an archive, the web page (`leasehold ui`), and a browser.
func newScene(t *testing.T, nodes int, set ...string) *scene {
	chromium := findChromium(t)
	c, err := localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: nodes, Set: set})
	errtest.Must(t, err)
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			if n.Running() {
				_ = n.Kill() // alone it would wait for a leader
			}
		}
		_ = c.Close()
	})
	errtest.Must(t, c.Start(clitest.Deadline(t, patience)))
	history := filepath.Join(t.TempDir(), "history.db")
	start(t, "archive", "--file", history, "--keep", "1d", "--cluster", strings.Join(c.GRPC(), ","))
	s := &scene{cluster: c, server: start(t, "ui", "--no-open", "--history", history, "--cluster", strings.Join(c.GRPC(), ","))}
	s.browser = newBrowser(t, chromium, s.server.address(t))
	s.axe = fetchAxe(t)
	return s
}

// TestPage checks the page while one cluster goes from empty to healthy, and then through several failures. Each step depends on the steps before it.
func TestPage(t *testing.T) {
	s := newScene(t, 3, `requestors=[{name: loopback, prefixes: ["::1/128"], query_types: [relay-id]}]`)
	s.tour("empty", map[string]string{"overview": "", "relays": "relays", "sources": "sources"})
	s.becomesHealthy()
	s.findsByEachKindOfText()
	s.showsOthersTextAsText()
	s.isReadableWithoutScripts()
	s.showsWhoHadAnAddress()
	s.tour("healthy", lists)
	s.tour("healthy", parts)
	s.showsTroubleWithoutReload()
	s.staysAndLeadsOn()
	s.followLinks("")
	s.tour("trouble", lists)
	s.tour("trouble", map[string]string{"relay": parts["relay"], "client": parts["client"], "nobody": parts["nobody"]})
	s.needsNoQuorum()
	s.saysThatItHasLostItsServer()
}

// ask plays the relay, which may ask only by relay-id. It asks the node that lives longest.
func (s *scene) ask(wantStatus int, query ...string) {
	s.t.Helper()
	command(s.t, wantStatus, append([]string{"query", "--relay-data", "--requestor-id", relayID, "--server", s.cluster.Nodes[0].LeasequeryTCP}, query...)...)
}

func (s *scene) becomesHealthy() {
	nodes := strings.Join(s.cluster.GRPC(), ",")
	file := filepath.Join(s.t.TempDir(), "kea-leases6.csv")
	errtest.Must(s.t, os.WriteFile(file, fmt.Appendf(nil, keaFile, time.Now().Unix()+7200), 0o644))
	s.leaseFile = file
	s.agent = start(s.t, "feed", "kea", "--leases", file, "--source", "kea-a", "--cluster", nodes)
	_, err := fmt.Fprint(start(s.t, "feed", "push", "--source", "ipam", "--cluster", nodes).in, leases())
	errtest.Must(s.t, err)
	command(s.t, 0, "find", "2001:db8:2000::1", "--cluster", nodes)
	command(s.t, 0, "find", "2001:db8:a000:400::/56", "--cluster", nodes) // the last that is pushed
	command(s.t, 0, "relays", "add", "bng-7", "::1", "--relay-id", relayID, "--cluster", nodes)
	s.ask(0, "relay-id", relayID)
	s.open("")
	s.await("the source", ".flow", "8 leases") // not the verdict: on a busy machine a slow disk is a true finding
}

func (s *scene) findsByEachKindOfText() {
	for _, typed := range []string{
		"2001:db8:1000::1", "2001:db8:a000:100::/56", "2001:db8:a000:1ab::7", "02-00-00-00-00-01", "0200.0000.0001", "00:03:00:01:02:00:00:00:00:01",
		"MILL", "pon 1/3", "olt-3/1", "contract-4711",
	} {
		s.search(typed, "miller has 2 leases", "2001:db8:a000:100::/56", "pon 1/3/12")
	}
	s.search("olt-3", "4 customers match")
	s.search("bng-7", "From the DHCP server to this relay")
}

func (s *scene) showsOthersTextAsText() {
	harmless := func() {
		s.t.Helper()
		errtest.Must(s.t, s.is(`!document.querySelector("img[src=x], [onerror]") && !document.documentElement.outerHTML.includes("\u202e")`))
	}
	s.search("olt-3", markup, "=1+1", `a\u202egpj`, "0x62e280ae67706a")
	harmless()
	for typed, shown := range map[string]string{markup: markup, "=1+1": "=1+1", "2001:db8:1000::4": `a\u202egpj`} {
		s.search(typed, "has 2 leases", shown)
		harmless()
	}
}

func (s *scene) isReadableWithoutScripts() {
	s.allowScripts(false)
	defer s.allowScripts(true)
	for page, texts := range map[string][]string{"": {"kea-a", "node1"}, parts["relay"]: {"bng-7", "What it asked"}, parts["client"]: {"2001:db8:a000:100::/56"}} {
		until(s.t, "a page is read without scripts", func() error {
			s.open(page)
			return errors.Join(s.has("main", texts...), s.is(`!document.body.classList.contains("scripted")`))
		})
	}
}

// showsWhoHadAnAddress gives smith's address to jones.
func (s *scene) showsWhoHadAnAddress() {
	const address = "search?q=2001:db8:2000::1"
	var then string
	until(s.t, "the archive has the first holder", func() error {
		then = fmt.Sprint(address, "&at=", time.Now().Unix()-6)
		s.open(then)
		return s.has(".verdict[data-state=ok]", "held by")
	})
	_, line, _ := strings.Cut(strings.NewReplacer("smith", "jones", "01:00,", "02:00,").Replace(keaFile), "\n")
	file, err := os.OpenFile(s.leaseFile, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(s.t, err)
	_, err = fmt.Fprintf(file, line, time.Now().Unix()+7200)
	errtest.Must(s.t, errors.Join(err, file.Close()))
	s.open("")
	s.search("2001:db8:2000::1", "jones", "Who has had", "smith", "reassigned")
	s.inspect("holders")
	for page, want := range map[string]string{then: "smith", address + "&at=1700000000": "not recorded", address + "&at=2026-11-25T14:03:07": "The time cannot be read"} {
		s.open(page)
		errtest.Must(s.t, errors.Join(s.has("main", want), s.is(`!document.body.innerText.includes("jones")`)))
	}
	s.tour("history", map[string]string{"held": then})
}

func (s *scene) showsTroubleWithoutReload() {
	s.open("")
	errtest.Must(s.t, s.is(`window.notReloaded = true`))
	_, err := fmt.Fprint(start(s.t, "feed", "push", "--source", "small", "--cluster", strings.Join(s.cluster.GRPC(), ",")).in, fullLink)
	errtest.Must(s.t, err)
	s.await("a full pool", "td:has(.bar.critical)", "100 %")
	s.refuseRelay()
	s.agent.stop()
	s.await("a stopped agent", ".finding", "No agent feeds kea-a")
	errtest.Must(s.t, s.cluster.Nodes[2].Kill())
	s.await("a killed node", ".finding", "node3 does not answer")
	s.refuseRelay() // for the pages that follow
	errtest.Must(s.t, s.is(`window.notReloaded === true`))
}

// staysAndLeadsOn follows the pages' own addresses, so that it also meets a page that is new. It takes one address of each kind, which is a
// path with the names of its parameters, and leaves the page open through a refresh.
func (s *scene) staysAndLeadsOn() {
	const (
		status    = `performance.getEntriesByType("navigation")[0].responseStatus`
		refreshes = `performance.getEntriesByType("resource").filter(e => e.initiatorType == "fetch")`
		// about is what a page is about, without the figures that change.
		about = `document.querySelector("h1").innerText.replace(/\d+/g, "") + " " + document.querySelector("#footer a[href*=json]").href`
	)
	queue, seen := []string{"", parts["client"], parts["search"]}, map[string]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		kind := s.kindOf(queue[0])
		if seen[kind] {
			continue
		}
		if seen[kind] = true; strings.Contains(queue[0], "format=") { // this link downloads a file instead of opening a page
			ok, err := run(s.browser, chromedp.Evaluate[bool](fmt.Sprintf(`fetch(%q).then(r => r.ok)`, s.base+queue[0]), chromedp.EvalAwaitPromise))
			if !ok {
				s.t.Errorf("%s cannot be fetched: %v", queue[0], err)
			}
			continue
		}
		until(s.t, queue[0]+" stays through a refresh", func() error { // again if the cluster has changed the headline meanwhile
			s.open(queue[0])
			errtest.Must(s.t, s.is(`!!(window.before = `+about+`)`))
			if s.is(`!!document.body.dataset.live`) == nil {
				until(s.t, queue[0]+" is refreshed", func() error { return s.is(refreshes + `.length > 1`) }) // the second begins when the first is shown
			}
			if err := s.is(status + ` == 200 && ` + refreshes + `.every(e => e.responseStatus == 200)`); err != nil {
				s.t.Fatalf("%s: %v", queue[0], err)
			}
			return s.is(`window.before == ` + about)
		})
		addresses, err := run(s.browser, chromedp.Evaluate[[]string](`[...document.links].map(a => a.href)`))
		errtest.Must(s.t, err)
		for _, address := range addresses {
			if next, ours := strings.CutPrefix(address, s.base); ours {
				queue = append(queue, next)
			}
		}
	}
	s.t.Logf("followed %q", slices.Sorted(maps.Keys(seen)))
	if !seen["link[prefix]"] || !seen["relay[name]"] || !seen["rule[id]"] {
		s.t.Error("no address leads to a link, a relay or a rule")
	}
}

// refuseRelay asks what the relay may not, until the page shows that. A refusal no longer counts when a node has been silent since: the relay
// may have got its answer there.
func (s *scene) refuseRelay() {
	var asked time.Time
	until(s.t, "the page shows a refused relay", func() error {
		if time.Since(asked) > 10*time.Second {
			s.ask(4, "address", "2001:db8:1000::1")
			asked = time.Now()
		}
		return s.has(".finding", "bng-7 is refused")
	})
	s.t.Logf("the page showed a refused relay after %.1f s", time.Since(asked).Seconds())
}

func (s *scene) needsNoQuorum() {
	s.open("")
	errtest.Must(s.t, s.cluster.Nodes[1].Kill())
	s.await("the lost quorum", ".finding[data-id=no-quorum]", "no-quorum")
	until(s.t, "the nodes are shown", func() error { return s.has(".flow", "node1", "node2", "does not answer") })
	s.inspect("no-quorum-overview")
	s.search("miller", "2001:db8:a000:100::/56", "from the copy of node1")
	errtest.Must(s.t, s.is(`document.querySelector("[data-copy]").dataset.copy.includes("No leader has confirmed")`))
	s.inspect("no-quorum-client")
}

func (s *scene) saysThatItHasLostItsServer() {
	// green is whether an icon on the page has the colour that means "good" on a current page.
	const green = `[...document.querySelectorAll(".icon.ok")].some(e => getComputedStyle(e).getPropertyValue("--ok") == getComputedStyle(document.documentElement).getPropertyValue("--ok"))`
	until(s.t, "something is green", func() error {
		s.open(parts["relay"])
		return s.is(green)
	})
	s.server.stop()
	s.await("that it has lost its server", "#lost", "lost its server")
	errtest.Must(s.t, errors.Join(s.is(`/\d\d:\d\d:\d\d UTC/.test(document.getElementById("lost").innerText)`), s.is("!"+green)))
	s.inspect("lost")
}
