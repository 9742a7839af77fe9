package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// momentEvery is how often the nodes' metrics are read. Reading more often would take processor time from the measurement.
const momentEvery = time.Second

// stallCauses lists the kinds of work that may delay a node's answers. For each kind it names a metric that changes when a node does that work.
func stallCauses() []struct{ work, metric string } {
	return []struct{ work, metric string }{
		{"garbage collection", "go_gc_duration_seconds_count"},
		{"state comparison", "leasehold_checkpoint_index"},
		{"catch-up", leasequery.MetricCatchUps},
		{"end of log deletion", "leasehold_raft_log_deletion_duration_seconds_count"},
	}
}

// moment holds the counters of the machine and of the nodes at one time.
type moment struct {
	at    time.Time
	host  hostTime
	nodes []nodeMoment
}

type nodeMoment struct {
	name     string
	metrics  map[string]string // the values of the metrics in stallCauses
	snapshot bool              // whether the node is writing a snapshot
}

// timeline holds the counters of the machine and the nodes at successive times, oldest first. It is used to find the cause of a slow answer.
type timeline []moment

// recordTimeline runs measure, and reads the nodes' metrics before, during and after it.
func recordTimeline(ctx context.Context, nodes []*localcluster.Node, measure func(context.Context) error) (t timeline, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DisableCompression: true}}
	defer client.CloseIdleConnections()
	look := func() error {
		now, err := readMoment(ctx, client, nodes)
		t = append(t, now)
		return err
	}
	if err := look(); err != nil {
		return nil, err
	}
	measured := make(chan error, 1)
	go func() { measured <- measure(ctx) }()
	tick := time.NewTicker(momentEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-measured:
			if err == nil {
				err = look()
			}
			return t, err
		case <-tick.C:
			if err := look(); err != nil {
				cancel()
				return nil, errors.Join(err, <-measured)
			}
		}
	}
}

func readMoment(ctx context.Context, client *http.Client, nodes []*localcluster.Node) (now moment, err error) {
	now.at = time.Now()
	if now.host, err = readHostTime(); err != nil {
		return now, err
	}
	var names []string
	for _, s := range stallCauses() {
		names = append(names, s.metric)
	}
	for _, n := range nodes {
		metrics, err := n.ReadMetrics(ctx, client, names...)
		if err != nil {
			return now, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
		snapshots, err := os.ReadDir(filepath.Join(n.DataDir(), "snapshots"))
		if err != nil {
			return now, fmt.Errorf("look for snapshots of %s: %w", n.Name, err)
		}
		unfinished := slices.ContainsFunc(snapshots, func(e os.DirEntry) bool { return filepath.Ext(e.Name()) == ".tmp" })
		now.nodes = append(now.nodes, nodeMoment{n.Name, metrics, unfinished})
	}
	return now, nil
}

// during describes what the machine and the nodes did in a period. It covers the time from the last moment before the period to the first
// moment after it.
func (t timeline) during(from, to time.Time) string {
	for len(t) > 2 && t[1].at.Before(from) {
		t = t[1:]
	}
	for len(t) > 2 && t[len(t)-2].at.After(to) {
		t = t[:len(t)-1]
	}
	stolen, disk := t[len(t)-1].host.since(t[0].host)
	said := []string{fmt.Sprintf("CPU steal %.0f %%, I/O wait %.0f %%", stolen, disk)}
	say := func(work string, did func(before, after nodeMoment) bool) {
		if names := t.nodesThat(did); len(names) > 0 {
			said = append(said, work+" on "+strings.Join(names, " and "))
		}
	}
	say("snapshot", func(before, after nodeMoment) bool { return before.snapshot || after.snapshot })
	for _, s := range stallCauses() {
		say(s.work, func(before, after nodeMoment) bool { return before.metrics[s.metric] != after.metrics[s.metric] })
	}
	return strings.Join(said, ", ")
}

// nodesThat calls did for each node with each pair of consecutive readings. It returns the names of the nodes for which did was true at least once.
func (t timeline) nodesThat(did func(before, after nodeMoment) bool) (names []string) {
	for n, node := range t[0].nodes {
		for i := 1; i < len(t); i++ {
			if did(t[i-1].nodes[n], t[i].nodes[n]) {
				names = append(names, node.name)
				break
			}
		}
	}
	return names
}
