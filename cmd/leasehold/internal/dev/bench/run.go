package bench

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
)

// Config says what to measure.
type Config struct {
	Binary   string                           // the leasehold binary
	Other    string                           // another build, the reference of the parts that can have one; may be empty
	Dir      string                           // an empty folder on the disk to measure
	Bindings int                              // number of bindings for measuring memory; ingest and restart use half of them
	Relays   int                              // number of relays that the bindings are spread over
	Windows  int                              // number of windows of 10 s in which to measure subscriptions; 0 means 1
	Only     []string                         // which parts to measure, as Describe names them; none: all
	Say      func(format string, args ...any) // prints progress

	manyRelays bool     // whether the nodes also listen at 127.0.0.1, so that each relay can have its own source address
	ipv4       bool     // whether the nodes also answer DHCPv4 leasequery
	set        []string // additional settings of the nodes, as key=value
}

const (
	referenceTime = 4 * time.Second // how long each reference is measured
	streamTime    = 6 * time.Second
	echoes        = 5000
)

// scaled returns whole for a million bindings or more, and less for fewer, so that a small run is short.
func (c Config) scaled(whole time.Duration) time.Duration {
	return min(whole, whole/1_000_000*time.Duration(c.Bindings))
}

// benchRun holds a cluster that is measured, and the results so far.
type benchRun struct {
	Config
	ctx         context.Context
	cluster     *localcluster.Cluster
	tls         string // folder of the certificates
	rows        []Row
	emptyMemory int64      // octets of resident memory of an empty node
	filled      int        // how many of the generated leases are in the cluster
	crowd       crowd      // the many small relays whose leases feedCrowd has added; zero until then
	followed    uint16     // number of calls of follow so far
	step        float64    // microseconds for one step of calibrate, measured before the current part
	led         leadership // the last Raft term that awaitStableLeader has seen, and since when
}

// The measured cluster.
const (
	benchNodes       = 3
	benchConnections = 200 // bulk.max_connections of each node
)

// Run measures the chosen parts of the benchmark. It stops the cluster before it returns.
func Run(ctx context.Context, c Config) (rows []Row, err error) {
	chosen, err := chooseParts(c.Only)
	if err != nil {
		return nil, err
	}
	m, err := c.start(ctx, "cluster")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.killCluster()) }()
	m.note(row("bindings", "number of bindings", float64(c.Bindings), "bindings", 0, ""))
	for _, r := range chosen {
		m.step = calibrate()
		if err := m.runPart(r); err != nil {
			return m.rows, fmt.Errorf("%s: %w", r.name, err)
		}
	}
	return m.rows, nil
}

// runPart runs one part of the benchmark. It records the CPU steal during that part in each of the part's result rows.
func (m *benchRun) runPart(r benchPart) error {
	first := len(m.rows)
	before, err := readHostTime()
	if err != nil {
		return err
	}
	if err := r.measure(m); err != nil {
		return err
	}
	after, err := readHostTime()
	if err != nil {
		return err
	}
	for i := first; i < len(m.rows); i++ {
		m.rows[i].Stolen, _ = after.since(before)
	}
	return nil
}

// start starts an empty cluster to measure, in a folder of c.Dir.
func (c Config) start(ctx context.Context, name string) (*benchRun, error) {
	settings, err := writeCertificates(filepath.Join(c.Dir, name, "tls"))
	if err != nil {
		return nil, err
	}
	settings = append(settings, "log.level=warn", "active.enabled=true", "active.insecure=true", fmt.Sprint("bulk.max_connections=", benchConnections), "udp.rate=0")
	cluster, err := localcluster.New(localcluster.Config{Binary: c.Binary, Dir: filepath.Join(c.Dir, name), Nodes: benchNodes, Set: append(settings, c.set...), ManyRelays: c.manyRelays, IPv4: c.ipv4})
	if err != nil {
		return nil, err
	}
	m := &benchRun{Config: c, ctx: ctx, cluster: cluster, tls: filepath.Join(c.Dir, name, "tls")}
	if err := cluster.Start(ctx); err != nil {
		return nil, errors.Join(err, m.killCluster())
	}
	if _, err := m.awaitStableLeader(0); err != nil {
		return nil, errors.Join(err, m.killCluster())
	}
	if m.emptyMemory, _, err = m.readMemories(memoryNow); err != nil {
		return nil, errors.Join(err, m.killCluster())
	}
	return m, nil
}

// killCluster kills the nodes without a clean shutdown, because their data is not needed any more.
func (m *benchRun) killCluster() error { return errors.Join(m.killNodes(), m.cluster.Close()) }

// killNodes kills the nodes that run. They can be started again.
func (m *benchRun) killNodes() error {
	var errs []error
	for _, n := range m.cluster.Nodes {
		if n.Running() {
			errs = append(errs, n.Kill())
		}
	}
	return errors.Join(errs...)
}

// stopNodes shuts the nodes down cleanly. It allows enough time for a snapshot of ten million bindings.
func (m *benchRun) stopNodes() error {
	errs := make([]error, len(m.cluster.Nodes))
	var all sync.WaitGroup
	for i, n := range m.cluster.Nodes {
		all.Go(func() { errs[i] = n.Stop(5 * time.Minute) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// note adds a figure to the results, and prints it as progress.
func (m *benchRun) note(r Row) {
	m.rows = append(m.rows, r)
	m.Say("%s: %s %s", r.Name, formatNumber(r.Value), r.Unit)
}

// measureIngest first measures bare Raft as the reference, and then feeds the empty cluster its first bindings.
func (m *benchRun) measureIngest() error {
	bare, err := measureBareRaft(m.ctx, filepath.Join(m.Dir, "bare"), make([]byte, bareEntryBindings*bareBindingOctets), referenceTime)
	if err != nil {
		return err
	}
	m.Say("bare raft, three nodes, fsync: %.0f bindings/s", bare)
	source, err := m.leases(m.Bindings / 2)
	if err != nil {
		return err
	}
	processor, err := newMeter(m.cluster.Nodes...)
	if err != nil {
		return err
	}
	took, err := m.feed(m.ctx, "ladder", source)
	if err != nil {
		return err
	}
	m.filled = m.Bindings / 2
	each, err := processor.microsPerItem(float64(m.filled))
	if err != nil {
		return err
	}
	r := row("ingest", "ingest, three nodes, fsync, acknowledged by a majority", float64(m.filled)/took.Seconds(), "bindings/s", bare,
		"bare raft, 1,024 bindings of 200 octets an entry")
	m.note(r.withProcessorTime(each, m.step))
	return nil
}

// measureRestart stops all nodes cleanly, starts them again, and measures the time until all are ready.
func (m *benchRun) measureRestart() error {
	if err := m.fill(m.Bindings / 2); err != nil {
		return err
	}
	if err := m.stopNodes(); err != nil {
		return err
	}
	bare, err := measureBareStart(m.ctx, filepath.Join(m.Dir, "bare-restart"))
	if err != nil {
		return err
	}
	begin := time.Now()
	if err := m.cluster.Start(m.ctx); err != nil {
		return err
	}
	m.note(row("restart", fmt.Sprintf("ready after a restart of all nodes with %d bindings", m.filled), time.Since(begin).Seconds(), "s", bare.Seconds(),
		"bare raft without data, until there is a leader"))
	_, err = m.awaitStableLeader(0) // the next parts feed the leader
	return err
}
