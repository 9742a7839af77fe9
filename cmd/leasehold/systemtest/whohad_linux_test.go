package systemtest

import (
	"context"
	"math/rand/v2"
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
	records      []clientRecord // of each site
}

// TestWhoHadItWithRealServers compares the answers of `leasehold history` with what the clients of real servers have recorded. With faults an
// answer may be "not recorded", but never wrong. LEASEHOLD_SOAK says for how long the clients live.
func TestWhoHadItWithRealServers(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it takes three minutes")
	t.Run("calm", func(t *testing.T) { runWhoHad(t, false) })
	t.Run("faults", func(t *testing.T) { runWhoHad(t, true) })
}

func runWhoHad(t *testing.T, faults bool) {
	t.Parallel()
	w := &whoHad{proofHistory: newProofHistory(newProofLab(t)),
		file: filepath.Join(t.TempDir(), "history.db"), backup: filepath.Join(t.TempDir(), "backup")}
	for _, kind := range []string{"kea", "keapair", "dhcpd", "kea6"} {
		w.site(kind, whoHadPool, whoHadLifetime)
	}
	w.heal()
	w.startArchive()
	begin := time.Now()

	var clients sync.WaitGroup
	defer clients.Wait()
	living, stopLiving := context.WithCancel(t.Context())
	defer stopLiving()
	for i, s := range w.sites {
		record, random := clientRecord{}, rand.New(rand.NewPCG(w.random.Uint64(), 0))
		w.records = append(w.records, record)
		clients.Go(func() { record.play(living, random, s, uint32(i+1)<<24) })
	}
	span := clustertest.SoakFor(t, 140*time.Second)
	for again := faults; again; again = span-time.Since(begin) > time.Minute {
		w.suffer()
	}
	historyPause(living, max(span-time.Since(begin), whoHadLifetime))
	end := time.Now()
	historyPause(living, 3*whoHadExact) // an answer needs the proofs that follow its time
	stopLiving()
	clients.Wait()
	w.requireArchiveRuns()
	w.compare(t, begin, end, faults)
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
