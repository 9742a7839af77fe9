package systemtest

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// runWhoHadInMaintenance does the maintenance of a month within minutes, while clients renew at half of their lifetime. Nearly every question
// about an address in use must get its holder, and all others a lead.
func runWhoHadInMaintenance(t *testing.T) {
	const lifetime = 2 * time.Minute
	w := startWhoHad(t, lifetime, lifetime/2, false, "kea", "keapair", "dhcpdpair", "postgres", "kea6pair", "dnsmasq")
	single, retired := w.sites[0], w.sites[5]
	steps := []func(){
		func() { w.pushStaticLease(single) },
		w.restartAgents,
		w.restartNodes,
		w.reloadKeas,
		func() { w.takeServersDown(0, false); w.stopClients[retired]() },
		func() { w.takeServersDown(1, true) },
		w.restartAgents,
		func() { w.retire(retired) },
	}
	for _, step := range steps {
		historyPause(t.Context(), lifetime/6)
		step()
	}
	historyPause(t.Context(), lifetime/4)
	if got := w.compare(t, w.finish(), true); got.held*100 < got.asked*99 || got.held+got.led < got.asked {
		t.Error("at least 99 % must get their holder, and all others a lead")
	}
}

// pushStaticLease adds a source with one lease in the subnet of a site, outside its pool.
func (w *whoHad) pushStaticLease(s *proofSite) {
	const client = 0xff000001
	address, list := s.pool[len(s.pool)-1].Next(), filepath.Join(w.t.TempDir(), "static")
	errtest.Must(w.t, os.WriteFile(list, fmt.Appendf(nil, `{"address": "%v", "mac": "%v", "valid": 4294967295}`, address, proofMAC(client)), 0o600))
	w.note("static lease pushed", s.name)
	from := time.Now()
	w.relay.Run("sh", "-c", `exec "$@" <"$0"`, list, clitest.Binary(w.t), "feed", "push", "--source", "static", "--resync", w.clusterFlag())
	w.records["static"] = clientRecord{address: {{client: client, address: address, from: from, until: from.Add(time.Hour)}}}
}

// restartAgents restarts all agents, one after the other, as an upgrade does.
func (w *whoHad) restartAgents() {
	for _, s := range w.sites {
		for _, v := range s.servers {
			w.stopAgent(v)
			historyPause(w.t.Context(), time.Second)
			w.bringAgentBack(v)
			w.awaitCounting(v)
		}
	}
}

// restartNodes restarts all nodes, one after the other, and then the archive.
func (w *whoHad) restartNodes() {
	for _, n := range w.Nodes {
		w.note("node restarted", n.Name)
		n.Stop(proofPatience)
		w.startNodes()
	}
	w.archive.Stop(proofPatience)
	w.startArchive()
}

func (w *whoHad) reloadKeas() {
	w.steady.Lock()
	defer w.steady.Unlock()
	for _, s := range w.sites {
		for _, v := range s.servers {
			if s.program == "kea" {
				w.note("server reloaded", v.host.Name)
				v.server.Signal(syscall.SIGHUP)
				historyPause(w.t.Context(), time.Second)
				w.awaitContact(s)
			}
		}
	}
}

// takeServersDown switches one machine of each site with two servers off for a while. An operator may or may not tell the cluster.
func (w *whoHad) takeServersDown(i int, tells bool) {
	w.steady.Lock()
	for _, s := range w.sites {
		switch {
		case len(s.servers) < 2:
		case tells:
			w.beginMaintenance(s.servers[i])
		default:
			w.note("machine switched off", s.servers[i].host.Name)
			s.servers[i].stop()
			w.stopAgent(s.servers[i])
		}
	}
	w.steady.Unlock()
	historyPause(w.t.Context(), time.Minute)
	w.steady.Lock()
	defer w.steady.Unlock()
	for _, s := range w.sites {
		if len(s.servers) == 2 {
			w.endMaintenance(s.servers[i])
			w.awaitContact(s)
		}
	}
}

// retire switches a site off when its leases have run out, and tells the cluster only later.
func (w *whoHad) retire(s *proofSite) {
	w.await(s, "the leases have run out", func() (netip.Addr, bool) { return s.free, len(w.judge.listLeases(s)) == 0 })
	historyPause(w.t.Context(), 2*whoHadExact)
	w.note("server retired", s.name)
	s.servers[0].stop()
	w.stopAgent(s.servers[0])
	historyPause(w.t.Context(), 3*whoHadExact)
	w.commandOnce("retire", s.name)
}
