package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// builds returns a Config for each binary to measure: first this program, and then Config.Other if that is set. reference is a text for Row.Note
// that names the other binary.
func (c Config) builds() (builds []Config, reference string) {
	if c.Other == "" {
		return []Config{c}, ""
	}
	other := c
	other.Binary = c.Other
	return []Config{c, other}, "the nodes of " + filepath.Base(c.Other) + ", in turns"
}

// partsCompareBuilds reports whether each benchmark part in the list only has its own comparison with the binary of --against. If so, the function
// Against need not run.
func partsCompareBuilds(only []string) bool {
	return len(only) > 0 && !slices.ContainsFunc(only, func(name string) bool {
		return !slices.Contains([]string{"crowd", "dual-stack", "failover", "alone", "kea-file", "rest", "count", "day"}, name)
	})
}

// withNewCluster calls measure with a new, empty cluster. The error names the build.
func (c Config) withNewCluster(ctx context.Context, measure func(*benchRun) error) error {
	const folder = "new"
	m, err := c.start(ctx, folder)
	if err == nil {
		err = errors.Join(measure(m), m.killCluster(), os.RemoveAll(filepath.Join(c.Dir, folder)))
	}
	if err != nil {
		return fmt.Errorf("measure %s: %w", c.Binary, err)
	}
	return nil
}

// alternateBuilds starts a cluster for each build, and fills it with the given number of bindings. In each round it calls measure once for
// each cluster, with the cluster's index in builds. All clusters run until the last round ends.
func alternateBuilds(ctx context.Context, builds []Config, bindings, rounds int, measure func(m *benchRun, which, round int) error) (err error) {
	clusters := make([]*benchRun, len(builds))
	for i, build := range builds {
		folder := fmt.Sprint("build", i)
		build.Bindings = bindings
		if clusters[i], err = build.start(ctx, folder); err == nil {
			defer func() {
				err = errors.Join(err, clusters[i].killCluster(), os.RemoveAll(filepath.Join(build.Dir, folder)))
			}()
			err = clusters[i].fill(bindings)
		}
		if err != nil {
			return fmt.Errorf("measure %s: %w", build.Binary, err)
		}
	}
	for round := range rounds {
		for which, m := range clusters {
			if err := measure(m, which, round); err != nil {
				return fmt.Errorf("measure %s: %w", m.Binary, err)
			}
		}
	}
	return nil
}

// medianRow returns a row with the median of the first samples. Its reference is the median of the second samples, if there are any.
func medianRow(key, name, unit string, of [2]samples, reference string) Row {
	if len(of[1]) == 0 {
		return row(key, name, of[0].median(), unit, 0, "")
	}
	return row(key, name, of[0].median(), unit, of[1].median(), reference)
}

// leadership is a Raft term, and the time at which all nodes were first seen ready in that term.
type leadership struct {
	leader int // its index in the cluster's nodes
	term   uint64
	since  time.Time
}

// awaitStableLeader waits until all nodes are ready and use their newest format level, and the leader has not changed for the duration led. It
// returns the leader's index in the cluster's nodes.
func (m *benchRun) awaitStableLeader(led time.Duration) (leader int, err error) {
	conn, err := grpc.NewClient(m.cluster.Nodes[0].GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return 0, fmt.Errorf("ask who leads: %w", err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(m.ctx, time.Minute)
	defer cancel()
	for {
		status, err := adminv1.NewAdminClient(conn).Status(ctx, &adminv1.StatusRequest{})
		nodes := status.GetNodes() // sorted by name, as the cluster's are
		leader = slices.IndexFunc(nodes, func(n *adminv1.NodeStatus) bool { return n.GetName() == status.GetLeader() })
		whole := len(nodes) == benchNodes && !slices.ContainsFunc(nodes, func(n *adminv1.NodeStatus) bool {
			return !n.GetReady() || n.GetFormatLevel() != n.GetMaxFormatLevel()
		})
		if leader >= 0 && whole {
			if m.led.term != status.GetTerm() {
				m.led = leadership{leader: leader, term: status.GetTerm(), since: time.Now()}
			}
			if time.Since(m.led.since) >= led {
				return leader, nil
			}
		}
		if over := wait(ctx, 100*time.Millisecond); over != nil {
			return 0, fmt.Errorf("wait until all nodes are ready and keep their leader: %w", errors.Join(over, err))
		}
	}
}

// wait sleeps for d, or until ctx ends.
func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
