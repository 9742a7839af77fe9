package systemtest

import (
	"cmp"
	"context"
	"encoding/json"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// curedPair is a real pair, and an operator who does what doctor prints.
type curedPair struct {
	*proofLab
	site *proofSite
	a, b *proofServer
}

// TestCuresOfAPair brings pairs into the states for which doctor prints a command. Afterwards new customers get leases, and the warning ends.
func TestCuresOfAPair(t *testing.T) {
	if os.Getenv("LEASEHOLD_INTEROP") == "" {
		t.Skip("make interop runs it with each Kea, with LEASEHOLD_INTEROP")
	}
	const unacked = `"max-unacked-clients": 0`
	waits := []string{unacked, `"max-unacked-clients": 1000`}
	dropsAnswers := []string{unacked, waits[1] + `, "delayed-updates-limit": 0`}
	manual := []string{`"role"`, `"auto-failover": false, "role"`}
	primaryDies := func(state string) func(*curedPair) {
		return func(p *curedPair) {
			p.a.stop()
			p.typeCure(p.awaitWarning(diagnose.PairNotServing, "server2 is in the state "+state))
		}
	}
	for name, tc := range map[string]struct {
		kind   string
		config []string
		play   func(*curedPair)
	}{
		"hot-standby":            {"kea6pair", waits, primaryDies("hot-standby")},
		"communication-recovery": {"keabalance", waits, primaryDies("communication-recovery")},
		"load-balancing":         {"keabalance", dropsAnswers, primaryDies("load-balancing")},
		"partner-down":           {"keapair", manual, primaryDies("partner-down")},
		"partner-down with half": {"keabalance", manual, primaryDies("partner-down")},
		"in-maintenance": {"kea6pair", waits, func(p *curedPair) {
			p.call(p.a, "ha-maintenance-start", "")
			p.a.stop()
			p.awaitWarning(diagnose.PairNotServing, "Restart Kea at server2")
			p.b.stop()
			p.b.start(p.t)
		}},
		"partner-in-maintenance": {"keapair", nil, func(p *curedPair) {
			p.call(p.b, "ha-maintenance-start", "")
			p.awaitWarning(diagnose.PairDegraded, "Stop Kea at server1")
			p.a.stop()
			p.awaitState(p.b, "partner-down")
			p.a.start(p.t)
			p.awaitState(p.a, p.site.pair)
		}},
		"disabled": {"kea6pair", nil, func(p *curedPair) {
			if strings.HasPrefix(p.a.host.Run(p.a.command[0], "-v"), "2.") {
				p.t.Skip("Kea reports dhcp-disable since 3.0")
			}
			p.call(p.a, "dhcp-disable", "")
			p.typeCure(p.awaitWarning(diagnose.PairNotServing))
		}},
		"updates are lost": {"keapair", []string{`"max-response-delay": 2500`, `"max-response-delay": 60000`}, func(p *curedPair) {
			p.b.host.Run("nft", "table ip line { chain in { type filter hook input priority 0; tcp dport 8001 meta length > 400 drop; }; }")
			stop := p.startWork(func(ctx context.Context) {
				pace := time.Tick(12 * time.Second)           // more updates would hold up the heartbeats, too
				for client := 0; ctx.Err() == nil; client++ { // Kea 3 answers a known client from its cache, without an update
					p.book.acquire(p.site.nameClient(client), p.a)
					<-pace
				}
			})
			p.awaitWarning(diagnose.PairNotServing, "confirms none")
			stop()
			p.b.host.Run("nft", "flush ruleset")
			p.awaitWarning("pair-differs", "server2 lacks") // the updates that were lost
			p.call(p.b, "ha-sync", `"server-name": "server1"`)
		}},
		"Kea is cut apart":   {"kea6pair", waits, (*curedPair).cutAndRepair},
		"dhcpd is cut apart": {"dhcpdpair", nil, (*curedPair).cutAndRepair},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newCuredPair(t, tc.kind, tc.config)
			tc.play(p)
			for client := range 8 { // of both halves
				p.newLease(p.site, p.site.nameClient(client))
			}
			p.awaitWarning("")
		})
	}
}

// newCuredPair returns a pair in its normal state. config has old and new texts for the configuration of Kea.
func newCuredPair(t *testing.T, kind string, config []string) *curedPair {
	l := newProofLab(t)
	s := l.site(kind, 32, time.Hour)
	for _, v := range s.servers {
		if path := v.command[len(v.command)-1]; config != nil {
			v.stop()
			text, err := os.ReadFile(path)
			errtest.Must(t, err)
			errtest.Must(t, os.WriteFile(path, []byte(strings.NewReplacer(config...).Replace(string(text))), 0o600))
			v.start(t)
		}
	}
	p := &curedPair{l, s, s.servers[0], s.servers[1]}
	p.awaitState(p.a, s.pair)
	p.awaitState(p.b, s.pair)
	return p
}

// awaitState waits for a state of Kea, or until a pair of dhcpd has formed.
func (p *curedPair) awaitState(v *proofServer, want string) {
	p.await(p.site, v.name+" is in the state "+want, func() (netip.Addr, bool) {
		state, _ := v.callKea("ha-heartbeat", "") // it is asked again
		return p.site.free, state == want || strings.Contains(v.server.Output(), "Both servers normal")
	})
}

func (p *curedPair) call(v *proofServer, command, arguments string) {
	_, err := v.callKea(command, arguments)
	errtest.Must(p.t, err)
}

// awaitWarning waits until the finding with the id has the texts, and returns its cure. With the empty id, it waits until the pair has no finding.
func (p *curedPair) awaitWarning(id string, texts ...string) (cure string) {
	pace := time.Tick(2 * time.Second)
	p.await(p.site, "doctor reports ["+id+"]", func() (netip.Addr, bool) {
		<-pace
		out, _ := p.relay.TryRun(clitest.Binary(p.t), "doctor", "--json", p.clusterFlag()) // its status says how bad the findings are
		var found diagnose.Object
		for line := range strings.Lines(out) {
			if strings.Contains(line, `"id":"`+cmp.Or(id, "pair-")) {
				errtest.Must(p.t, json.Unmarshal([]byte(line), &found))
			}
		}
		fits := found.ID == id
		for _, text := range texts {
			fits = fits && strings.Contains(found.Evidence+found.Cure, text)
		}
		if cure = found.Cure; fits && id != "" {
			p.t.Logf("%s: %s. %s", found.Title, found.Evidence, cure)
		}
		return p.site.free, fits
	})
	return cure
}

var printedCommand = regexp.MustCompile("send `([a-z-]+)`(?: with the arguments {(.*)})? to (server[12])")

func (p *curedPair) typeCure(cure string) {
	m := printedCommand.FindStringSubmatch(cure)
	if m == nil {
		p.t.Fatalf("no command in %q", cure)
	}
	p.call(map[string]*proofServer{p.a.name: p.a, p.b.name: p.b}[m[3]], m[1], m[2])
}

func (p *curedPair) cutAndRepair() {
	p.a.host.Run("ip", "route", "add", "blackhole", p.b.host.Addr4.String())
	p.awaitWarning(diagnose.PairDegraded, "Repair the connection")
	p.a.host.Run("ip", "route", "del", "blackhole", p.b.host.Addr4.String())
}
