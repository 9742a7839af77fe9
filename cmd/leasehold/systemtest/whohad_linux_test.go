package systemtest

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

const (
	whoHadPool     = 32 // addresses or prefixes of each site
	whoHadLifetime = 12 * time.Second
	whoHadExact    = 3 * time.Second // what docs/history.md promises
)

// whoHad is a run of TestWhoHadItWithRealServers.
type whoHad struct {
	*proofHistory
	file, backup string
	archive      *netlab.Process
	records      map[string]clientRecord // by source
	stopClients  map[*proofSite]func()
	steady       sync.Mutex // see clientRecord.play
	begin        time.Time
}

// TestWhoHadItWithRealServers compares the answers of `leasehold history` with what the clients of real servers have recorded. With faults an
// answer may be "not recorded", but never wrong. LEASEHOLD_SOAK says for how long the clients live.
func TestWhoHadItWithRealServers(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it takes ten minutes")
	t.Run("calm", func(t *testing.T) { runWhoHad(t, false) })
	t.Run("faults", func(t *testing.T) { runWhoHad(t, true) })
	t.Run("maintenance", runWhoHadInMaintenance)
}

func runWhoHad(t *testing.T, faults bool) {
	w := startWhoHad(t, whoHadLifetime, 0, !faults, "kea", "keapair", "dhcpd", "kea6")
	span := clustertest.SoakFor(t, 140*time.Second)
	for again := faults; again; again = span-time.Since(w.begin) > time.Minute {
		w.suffer()
	}
	historyPause(t.Context(), max(span-time.Since(w.begin), whoHadLifetime))
	w.compare(t, w.finish(), faults)
}

// startWhoHad starts the sites, the archive and the clients.
func startWhoHad(t *testing.T, lifetime, rest time.Duration, slowCleanup bool, kinds ...string) *whoHad {
	t.Parallel()
	w := &whoHad{proofHistory: newProofHistory(newProofLab(t)), records: map[string]clientRecord{}, stopClients: map[*proofSite]func(){},
		file: filepath.Join(t.TempDir(), "history.db"), backup: filepath.Join(t.TempDir(), "backup")}
	w.slowCleanup = slowCleanup
	for _, kind := range kinds {
		w.site(kind, whoHadPool, lifetime)
	}
	w.heal()
	w.startArchive()
	w.begin = time.Now()
	for _, s := range w.sites {
		record, random := clientRecord{}, w.forkRandom()
		w.records[s.name] = record
		w.stopClients[s] = w.startWork(func(ctx context.Context) { record.play(ctx, random, s, rest, &w.steady) })
	}
	return w
}

// finish stops the clients, and returns the last time that can be asked for.
func (w *whoHad) finish() time.Time {
	end := time.Now()
	historyPause(w.t.Context(), 3*whoHadExact) // an answer needs the proofs that follow its time
	for _, stop := range w.stopClients {
		stop()
	}
	w.requireArchiveRuns()
	return end
}

func (w *whoHad) startArchive() {
	w.archive = w.relay.Start(clitest.Binary(w.t), "archive", "--file", w.file, "--keep", "1d", w.clusterFlag())
}

func (w *whoHad) requireArchiveRuns() {
	if !w.archive.Running() {
		w.t.Fatalf("the archive has ended: %v\n%s", w.archive.Err(), w.archive.Output())
	}
}

// suffer brings each fault once, in random order. Between them is time to be recorded, in which a wrong row would show.
func (w *whoHad) suffer() {
	historyPause(w.t.Context(), whoHadLifetime/2)
	w.relay.Run(clitest.Binary(w.t), "snapshot", "save", w.backup, w.clusterFlag())
	faults := []func(){w.killArchive, w.killLeader, w.restore, w.stopAgents, func() { w.killArchive(); w.stopAgents(); w.killLeader() }}
	for _, i := range w.random.Perm(len(faults)) {
		historyPause(w.t.Context(), whoHadLifetime)
		w.requireArchiveRuns()
		faults[i]()
		historyPause(w.t.Context(), time.Duration(w.random.Int64N(int64(whoHadLifetime*4/3)))) // whole leases may pass unseen
		if !w.archive.Running() {
			w.startArchive()
		}
		w.heal()
	}
	errtest.Must(w.t, os.Remove(w.backup))
}

func (w *whoHad) killArchive() {
	w.note("archive killed", w.relay.Name)
	w.archive.Kill()
}

// stopAgents spares one site.
func (w *whoHad) stopAgents() {
	for how, i := range w.random.Perm(len(w.sites))[:3] {
		servers := w.sites[i].servers
		[]func(*proofServer){w.stopAgent, w.killAgent, w.freezeAgent}[how](servers[w.random.IntN(len(servers))])
	}
}

// restore loses all nodes, and makes a new cluster from a backup whose addresses have since changed hands.
func (w *whoHad) restore() {
	w.note("backup restored", "all")
	for _, n := range w.Nodes {
		n.Kill()
		errtest.Must(w.t, os.RemoveAll(n.DataDir))
	}
	first := w.Nodes[0]
	first.Host.Run(first.Binary, "snapshot", "restore", w.backup, "--config", first.Config)
	w.startNodes()
	w.requireArchiveRuns()
}
