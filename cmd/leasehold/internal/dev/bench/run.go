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
	Bindings int                              // with how many to measure memory; half of them for ingest and restart
	Relays   int                              // behind how many relays they are
	Windows  int                              // of 10 s in which to measure subscriptions; 0: 1
	Only     []string                         // which parts to measure, as Describe names them; none: all
	Say      func(format string, args ...any) // told of progress

	manyRelays bool     // as in localcluster.Config
	ipv4       bool     // likewise
	set        []string // more configuration of the nodes, as in localcluster.Config
}

const (
	referenceTime = 4 * time.Second // for each reference
	streamTime    = 6 * time.Second
	echoes        = 5000
)

// benchRun is one run of the ladder.
type benchRun struct {
	Config
	ctx      context.Context
	cluster  *localcluster.Cluster
	tls      string // folder of the certificates
	rows     []Row
	before   int64      // octets of resident memory of an empty node
	filled   int        // how many of the generated leases are in the cluster
	crowd    crowd      // the many relays that are in it too, if any
	followed uint16     // how often leases were fed for subscribers
	step     float64    // yardstick, taken before the part that is measured now
	led      leadership // as settle has last seen it
}

// The measured cluster.
const (
	benchNodes       = 3
	benchConnections = 200 // that a node takes at a time
)

// Run takes every rung of the ladder. The cluster that it measures is ended when it returns.
func Run(ctx context.Context, c Config) (rows []Row, err error) {
	chosen, err := choose(c.Only)
	if err != nil {
		return nil, err
	}
	m, err := c.start(ctx, "cluster")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.end()) }()
	m.note(row("bindings", "number of bindings", float64(c.Bindings), "bindings", 0, ""))
	for _, r := range chosen {
		m.step = yardstick()
		if err := m.take(r); err != nil {
			return m.rows, fmt.Errorf("%s: %w", r.name, err)
		}
	}
	return m.rows, nil
}

// take measures one part, and notes beside its figures how much of the processors the host took meanwhile.
func (m *benchRun) take(r rung) error {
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
	settings, err := certificates(filepath.Join(c.Dir, name, "tls"))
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
		return nil, errors.Join(err, m.end())
	}
	if m.before, _, err = m.memory(); err != nil {
		return nil, errors.Join(err, m.end())
	}
	return m, nil
}

// end ends the measured cluster at once: nobody needs its data any more.
func (m *benchRun) end() error {
	var errs []error
	for _, n := range m.cluster.Nodes {
		if n.Running() {
			errs = append(errs, n.Kill())
		}
	}
	return errors.Join(append(errs, m.cluster.Close())...)
}

// stopNodes stops the measured nodes in order, and leaves them the time that a snapshot of ten million bindings needs.
func (m *benchRun) stopNodes() error {
	errs := make([]error, len(m.cluster.Nodes))
	var all sync.WaitGroup
	for i, n := range m.cluster.Nodes {
		all.Go(func() { errs[i] = n.Stop(5 * time.Minute) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// note adds a figure of the benchmark and tells of it.
func (m *benchRun) note(r Row) {
	m.rows = append(m.rows, r)
	m.Say("%s: %s %s", r.Name, number(r.Value), r.Unit)
}

// ingest feeds the empty cluster its first bindings, and takes the reference to that before.
func (m *benchRun) ingest() error {
	bare, err := bareRaft(m.ctx, filepath.Join(m.Dir, "bare"), make([]byte, bareEntryBindings*bareBindingOctets), referenceTime)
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
	each, err := processor.each(float64(m.filled))
	if err != nil {
		return err
	}
	r := row("ingest", "ingest, three nodes, fsync, acknowledged by a majority", float64(m.filled)/took.Seconds(), "bindings/s", bare,
		"bare raft, 1,024 bindings of 200 octets an entry")
	m.note(r.costing(each, m.step))
	return nil
}

// restart stops all nodes of the measured cluster in order, starts them, and waits until all are ready.
func (m *benchRun) restart() error {
	if err := m.fill(m.Bindings / 2); err != nil {
		return err
	}
	if err := m.stopNodes(); err != nil {
		return err
	}
	bare, err := bareStart(m.ctx, filepath.Join(m.Dir, "bare-restart"))
	if err != nil {
		return err
	}
	begin := time.Now()
	if err := m.cluster.Start(m.ctx); err != nil {
		return err
	}
	m.note(row("restart", fmt.Sprintf("ready after a restart of all nodes with %d bindings", m.filled), time.Since(begin).Seconds(), "s", bare.Seconds(),
		"bare raft without data, until there is a leader"))
	return nil
}
