package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"time"
)

// growthTime is the duration of each throughput measurement of --growth.
const growthTime = 2 * time.Second

// Grow measures how costs grow: first with the number of bindings, in three steps up to c.Bindings; then, with all of these, with the
// number of requestors that ask at the same time; and last with the number of relays, with a twentieth of the bindings.
func Grow(ctx context.Context, c Config) (rows []Row, err error) {
	m, err := c.start(ctx, "growth")
	if err != nil {
		return nil, err
	}
	err = m.growBindings()
	if err == nil {
		err = m.growRequestors()
	}
	rows = m.rows
	if err = errors.Join(err, m.killCluster()); err != nil {
		return rows, err
	}
	for _, relays := range []int{10, 100, 1000} {
		few := c
		few.Bindings, few.Relays = max(2*relays, c.Bindings/20), relays
		if m, err = few.start(ctx, fmt.Sprintf("relays%d", relays)); err != nil {
			return rows, err
		}
		err = m.growRelays()
		rows = append(rows, m.rows...)
		if err = errors.Join(err, m.killCluster()); err != nil {
			return rows, err
		}
	}
	return rows, nil
}

// noteAt records a result of --growth. size is the number of bindings, requestors or relays at which the result was measured.
func (m *benchRun) noteAt(size int, r Row) {
	r.At = float64(size)
	m.note(r)
}

func (m *benchRun) growBindings() error {
	for _, tenths := range []int{1, 4, 10} {
		n := m.Bindings * tenths / 10
		m.step = calibrate()
		if err := m.growIngest(n); err != nil {
			return err
		}
		_, most, err := m.settledMemory()
		if err != nil {
			return err
		}
		m.noteAt(n, row("growth.bindings.memory", "memory of a node", float64(most)/1e6, "MB", 0, ""))
		if err := m.growRestart(n); err != nil {
			return err
		}
		a, err := m.newLoadGenerator()
		if err != nil {
			return err
		}
		s, err := streamRelays(m.ctx, dialClear, m.cluster.Nodes[0].LeasequeryTCP, a.relays, growthTime)
		if err != nil {
			return err
		}
		m.noteAt(n, row("growth.bindings.bulk", "bulk answer, one connection", float64(s.messages)/s.took.Seconds(), "messages/s", 0, ""))
		rate, err := udpFlood(m.ctx, a.server, a.queries, a.size, growthTime)
		if err != nil {
			return err
		}
		m.noteAt(n, row("growth.bindings.udp", "UDP, by address", rate, "queries/s", 0, ""))
		windows, batches := 1, windowBatches/2
		if tenths == 10 && m.Windows > 1 {
			windows, batches = m.Windows, windowBatches
		}
		told, _, beside, err := m.followRecorded(windows, batches)
		if err != nil {
			return err
		}
		all := mergeWindows(told)
		m.noteAt(n, row("growth.bindings.subscriptions", "subscribers, p99", ms(all.quantile(99)), "ms", 0, all.describe(beside)))
		m.noteWindows(told, beside)
	}
	return nil
}

// growIngest fills the measured cluster up to n bindings, and notes the speed.
func (m *benchRun) growIngest(n int) error {
	before := m.filled
	processor, err := newMeter(m.cluster.Nodes...)
	if err != nil {
		return err
	}
	took, err := m.fillTimed(n)
	if err != nil {
		return err
	}
	each, err := processor.microsPerItem(float64(n - before))
	if err != nil {
		return err
	}
	m.noteAt(n, row("growth.bindings.ingest", "ingest of new bindings", float64(n-before)/took.Seconds(), "bindings/s", 0, "").withProcessorTime(each, m.step))
	return nil
}

// growRestart restarts all nodes. It records the duration of the restart, and the sizes of a node's snapshot and data folder.
func (m *benchRun) growRestart(n int) error {
	if err := m.stopNodes(); err != nil {
		return err
	}
	var snapshot, disk int64
	dir := m.cluster.Nodes[0].DataDir()
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		disk += info.Size()
		if d.Name() == "state.bin" {
			snapshot = max(snapshot, info.Size())
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("look at the disk of a node: %w", err)
	}
	begin := time.Now()
	if err := m.cluster.Start(m.ctx); err != nil {
		return err
	}
	m.noteAt(n, row("growth.bindings.restart", "ready after a restart of all nodes", time.Since(begin).Seconds(), "s", 0, ""))
	m.noteAt(n, row("growth.bindings.snapshot", "snapshot", float64(snapshot)/1e6, "MB", 0, ""))
	m.noteAt(n, row("growth.bindings.disk", "data folder of a node", float64(disk)/1e6, "MB", 0, ""))
	return nil
}

// growRequestors measures the total throughput of one node, for a growing number of requestors that read bulk answers at the same time.
func (m *benchRun) growRequestors() error {
	relays, err := m.relayIDs()
	if err != nil {
		return err
	}
	for _, n := range []int{1, 10, 100} {
		results, errs := make([]streamTotals, n), make([]error, n)
		var all sync.WaitGroup
		begin := time.Now()
		for i := range n {
			all.Go(func() {
				results[i], errs[i] = streamRelays(m.ctx, dialClear, m.cluster.Nodes[0].LeasequeryTCP, relays[i%len(relays):], growthTime)
			})
		}
		all.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		messages := 0
		for _, s := range results {
			messages += s.messages
		}
		m.noteAt(n, row("growth.requestors.bulk", "bulk answers of a node, all together", float64(messages)/time.Since(begin).Seconds(), "messages/s", 0, ""))
	}
	return nil
}

// growRelays measures the costs that depend on the number of relays in the measured cluster.
func (m *benchRun) growRelays() error {
	took, err := m.fillTimed(m.Bindings)
	if err != nil {
		return err
	}
	_, most, err := m.settledMemory()
	if err != nil {
		return err
	}
	relays, err := m.relayIDs()
	if err != nil {
		return err
	}
	s, err := streamRelays(m.ctx, dialClear, m.cluster.Nodes[0].LeasequeryTCP, relays, growthTime)
	if err != nil {
		return err
	}
	m.noteAt(m.Relays, row("growth.relays.ingest", "ingest", float64(m.Bindings)/took.Seconds(), "bindings/s", 0, ""))
	m.noteAt(m.Relays, row("growth.relays.memory", "memory of a node", float64(most)/1e6, "MB", 0, ""))
	m.noteAt(m.Relays, row("growth.relays.bulk", "bulk answers, one connection", float64(s.messages)/s.took.Seconds(), "messages/s", 0, ""))
	return nil
}
