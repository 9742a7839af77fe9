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

const (
	longRelay = "bng-frankfurt-hanauer-landstrasse-rack-17.access.example.net"
	longHost  = "residential-gateway-of-the-family-featherstonehaugh"
	longPort  = "olt-frankfurt-hanauer-landstrasse-12 xgspon 0/11/16:128.4094"
	longLink  = "2001:db8:1234:5678::/64"
	secondID  = "0003000102005e005302"
)

// deskNetwork collects the input lines for `feed push`, separately for IPv6 and IPv4.
type deskNetwork struct{ six, four strings.Builder }

// lease6 adds a lease of an IPv6 address. The lease's DUID is derived from the device number.
func (n *deskNetwork) lease6(address string, device int, host, sender, id, port string) {
	if id != "" {
		id = fmt.Sprintf(`,"relay_id":%q`, id)
	}
	fmt.Fprintf(&n.six, `{"address":%q,"duid":"0003000102000000%04x","iaid":1,"valid":7170,"options":[{"code":39,"data":"00%02x%x00"}],`+
		`"sender":%q,"relays":[{"link":"2001:db8:1234:5678::ffff","peer":"fe80::1","interface_id":"%x"%s}]}`+"\n", address, device, len(host), host, sender, port, id)
}

func (n *deskNetwork) release6(address string) {
	fmt.Fprintf(&n.six, `{"change":"end","address":%q,"reason":"released"}`+"\n", address)
}

func (n *deskNetwork) lease4(address string, device int, host, id, port string) {
	fmt.Fprintf(&n.four, `{"address":%q,"mac":"02000000%04x","valid":3570,"host_name":%q,"relay_id":%q,"circuit_id":"%x"}`+"\n", address, device, host, id, port)
}

func newDeskNetwork() *deskNetwork {
	n := &deskNetwork{}
	at := func(host int) string { return fmt.Sprintf("2001:db8:1234:5678::%x", host) }
	fmt.Fprintf(&n.six, `{"change":"link","link":%q,"prefixes":[%[1]q],"pools":["2001:db8:a000::/52"]}`+"\n", longLink)
	fmt.Fprintf(&n.six, `{"prefix":"2001:db8:a000::/56","duid":"00030001020000000999","iaid":1,"valid":7200,"link":%q}`+"\n", longLink)
	fmt.Fprintln(&n.four, `{"change":"link","link":"access_frankfurt_hanauer_landstrasse_vlan_2107","prefixes":["100.64.0.0/16"],"pools":["100.64.7.1-100.64.9.250"]}`)
	for i := 1; i <= 210; i++ { // more customers than the page shows in one list
		host, port := fmt.Sprint("garcia-", i), fmt.Sprint("pon 0/1/", 211-i)
		if i%50 == 12 {
			host = fmt.Sprint("miller-", i)
		}
		n.lease6(at(i), i, host, "2001:db8:ffff::7", relayID, port)
		n.lease4(fmt.Sprint("100.64.7.", i), i, host, relayID, port)
	}
	for i := range 17 {
		// The first 7 senders are in the prefix of the relay "ranged". The next 4 and the last 6 use the two addresses of the relay "two".
		sender := fmt.Sprint("2001:db8:eeee::", i)
		if i >= 7 {
			sender = map[bool]string{true: "2001:db8:ffff::a", false: "2001:db8:ffff::b"}[i < 11]
		}
		n.lease6(at(0x300+i), 0x300+i, fmt.Sprint("tanaka-", i), sender, "", fmt.Sprint("eth", i))
	}
	n.lease6(at(0x401), 0x401, "novak", "2001:db8:ffff::a", "", "left-port")
	n.release6(at(0x401))
	n.lease6(at(0x402), 0x401, "novak", "2001:db8:ffff::2", secondID, "novak-port")
	n.lease6(at(0x403), 0x403, "okafor", "2001:db8:ffff::a", "", "old-port")
	n.release6(at(0x403))
	n.lease4("100.64.8.3", 0x403, "okafor", secondID, "\x00\x07")
	n.lease6("2001:db8:1234:5678:9abc:def0:1234:5678", 0x404, longHost, "2001:db8:ffff::2", secondID, longPort)
	n.lease4("100.64.8.4", 0x404, longHost, secondID, "other-port")
	return n
}

// TestHelpDesk searches for customers with IPv6 and IPv4 leases, as a help desk does.
func TestHelpDesk(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit.log")
	s := newScene(t, 1, "audit.file="+audit)
	node, n := s.cluster.Nodes[0].GRPC, newDeskNetwork()
	for _, relay := range []string{"bng-7 2001:db8:ffff::7 --relay-id " + relayID, longRelay + " 2001:db8:ffff::2 --relay-id " + secondID,
		"two 2001:db8:ffff::a 2001:db8:ffff::b", "ranged 2001:db8:eeee::/64"} {
		command(t, 0, strings.Fields("relays add --cluster "+node+" "+relay)...)
	}
	for source, lines := range map[string]string{"six": n.six.String(), "four": n.four.String()} {
		_, err := fmt.Fprint(start(t, "feed", "push", "--source", source, "--cluster", node).in, lines)
		errtest.Must(t, err)
	}
	s.open("")
	s.search(longHost, "1 IPv6 lease and 1 IPv4 lease", "All leases of")

	s.opensACustomer()
	s.showsEachLeaseAtItsPort()
	s.listsTheLeasesOfARelay()
	s.findsWhatTheArchiveFinds()
	s.forgetsTheFormerTime()
	reached := s.followLinks("", "search?q=miller", "search?q=okafor", "search?q=bng")
	for _, kind := range []string{"client[duid link]", "leases[relay]", "leases[format relay]csv", "relay[name]", "link[prefix]", "links[filter]", "search[q]"} {
		if !reached[kind] {
			t.Errorf("no link leads to %s", kind)
		}
	}
	s.tour("long", map[string]string{"overview": "", "relays": "relays", "links": "links", "relay": "relay?name=" + longRelay, "leases": "leases?relay=" + longRelay,
		"customer": "search?q=" + longHost, "moved": "search?q=okafor", "search": "search?q=-port", "link": "link?prefix=" + longLink})
	s.keepsFocusAndCopied()
	s.searchesOnceAfterAnOutage(audit)
}

// rowIs returns an error unless the given row of the page's first table contains all the texts. Rows are numbered from 0.
func (s *scene) rowIs(row int, texts ...string) error {
	return s.has(fmt.Sprintf("main > section:not(section:has(table) ~ *) tbody tr:nth-child(%d)", row+1), texts...)
}

func (s *scene) hasRows(n int) error {
	return s.is(fmt.Sprintf(`document.querySelector("tbody").rows.length == %d`, n))
}

func (s *scene) opensACustomer() {
	s.search("miller", "4 customers match")
	errtest.Must(s.t, s.hasRows(4))
	s.click("miller-12")
	errtest.Must(s.t, errors.Join(s.has("h1", "miller-12 has 1 IPv6 lease and 1 IPv4 lease"),
		s.rowIs(0, "2001:db8:1234:5678::c", "1 h 5", "bng-7", "pon 0/1/199"), s.rowIs(1, "100.64.7.12", " min left", "bng-7", "pon 0/1/199"),
		s.is(`/::c  valid 1h.*100.64.7.12  valid \d/s.test(document.querySelector("[data-copy]").dataset.copy)`)))
	s.search("pon 0/1/1", "111 customers match")
	errtest.Must(s.t, s.rowIs(0, "garcia-210"))
}

func (s *scene) showsEachLeaseAtItsPort() {
	s.search("-port", "3 customers match")
	errtest.Must(s.t, errors.Join(s.has("tbody", "0x0007", "novak-port", "other-port (100.64.8.4)"), s.is(`!/old-port|left-port|two/.test(document.querySelector("tbody").innerText)`)))
	s.search("okafor", "okafor has no IPv6 lease and 1 IPv4 lease", "Former path over IPv6")
	errtest.Must(s.t, errors.Join(s.hasRows(1), s.rowIs(0, "100.64.8.3", longRelay, "0x0007")))
}

func (s *scene) listsTheLeasesOfARelay() {
	for name, want := range map[string]struct {
		headline     string
		rows, leases int
	}{"two": {"two has 10 leases of 10 customers", 10, 10}, "ranged": {"ranged has 7 leases of 7 customers", 7, 7}, "bng-7": {"The first 200 customers behind bng-7", 200, 420}} {
		s.search(name, "Export its queries", "Show its leases")
		s.click("Show its leases")
		errtest.Must(s.t, errors.Join(s.has("h1", want.headline), s.hasRows(want.rows)))
		if name == "bng-7" {
			errtest.Must(s.t, errors.Join(s.has(".verdict", "This list has 400 leases. The relay has 420."),
				s.is(`[...document.querySelector("tbody").rows].every(r => /2001:db8:/.test(r.innerText) && /100.64.7./.test(r.innerText))`)))
		}
		if rows := s.export(); len(rows) != want.leases || strings.Contains(strings.Join(rows, "\n"), "novak") {
			s.t.Errorf("%s exports %d of %d leases:\n%s", name, len(rows), want.leases, strings.Join(rows, "\n"))
		}
	}
}

func (s *scene) findsWhatTheArchiveFinds() {
	s.search("100.64.7.12:51234", "miller-12 has", "Who has had 100.64.7.12")
	errtest.Must(s.t, s.has(`td[data-label="Relay and source"]`, "bng-7"))
	s.search("okafor", "okafor has")
	s.click("0x0007")
	errtest.Must(s.t, s.has("h1", "okafor has"))
}

func (s *scene) forgetsTheFormerTime() {
	page := "search?q=100.64.7.12&at=" + strings.NewReplacer(" ", "+", "+", "%2B").Replace(time.Now().Add(-time.Hour).Format(time.RFC1123Z))
	s.open(page)
	for _, l := range []look{phone, light} {
		s.wear(l)
		errtest.Must(s.t, s.is(`at.value != "" && at.scrollWidth <= at.clientWidth`))
	}
	s.inspect("long-then")
	errtest.Must(s.t, s.is(`(r => (r.open("GET", location.href + "&format=csv", false), r.send(), r.status))(new XMLHttpRequest()) == 422`))
	s.search("100.64.7.62", "miller-62 has")
}

// keepsFocusAndCopied makes a new finding (a reported problem) appear above the hyperlink that has the focus. The link must keep the focus, and a clicked
// button must still say "Copied".
func (s *scene) keepsFocusAndCopied() {
	const focused = `document.activeElement.matches(".flow a[href=nodes]") && document.activeElement.innerText == "node1"`
	const button = "[data-id=archive-without-proof] [data-copy]" // this finding lasts for the whole test, because the sources have no agent
	pushFullLink := func(number string) {
		lines := strings.NewReplacer("vlan8", "vlan"+number, "db8:8:", "db8:"+number+":", "b000", "b00"+number, "0800", "080"+number).Replace(fullLink)
		_, err := fmt.Fprint(start(s.t, "feed", "push", "--source", "small"+number, "--cluster", s.cluster.Nodes[0].GRPC).in, lines)
		errtest.Must(s.t, err)
		s.await("a full pool", ".finding", "2001:db8:"+number+"::/64")
	}
	s.open("")
	pushFullLink("8")
	s.await("a command", button, "Copy")
	// The finding's text has a command in backticks. The page must not show the backticks.
	errtest.Must(s.t, s.is(`!document.body.innerText.includes("\x60")`))
	errtest.Must(s.t, s.is(`navigator.clipboard.writeText = async () => {}, document.querySelector("`+button+`").click(), true`)) // a headless browser has no clipboard
	s.await("that it has copied", button, "Copied")
	errtest.Must(s.t, s.is(`document.querySelector(".flow .rows a[href=nodes]").focus(), `+focused))
	pushFullLink("9")
	errtest.Must(s.t, errors.Join(s.is(focused), s.has(button, "Copied")))
}

func (s *scene) searchesOnceAfterAnOutage(audit string) {
	searches := func() int {
		log, err := os.ReadFile(audit)
		errtest.Must(s.t, err)
		return strings.Count(string(log), `"action":"search"`)
	}
	errtest.Must(s.t, s.cluster.Nodes[0].Kill())
	s.await("the outage", "h1", "The cluster does not answer")
	before := searches()
	s.open("search?q=okafor")
	errtest.Must(s.t, errors.Join(s.has("h1", "The cluster does not answer"), s.cluster.Nodes[0].Start()))
	until(s.t, "the page no longer fetches itself", func() error { return s.is(`!document.body.dataset.live`) })
	<-time.After(3 * time.Second) // if the page kept refreshing, it would search three times during this wait
	if n := searches() - before; n != 1 {
		s.t.Errorf("the audit log has %d searches", n)
	}
}
