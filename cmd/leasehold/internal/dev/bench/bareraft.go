package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

const (
	bareEntryBindings = 1024 // one log entry of the bare Raft cluster counts as this many bindings
	bareBindingOctets = 200  // octets of each binding
	bareInFlight      = 4    // how many entries may wait for their commit at the same time
)

// emptyFSM is a state machine that keeps nothing.
type emptyFSM struct{}

func (emptyFSM) Apply(*raft.Log) any                 { return nil }
func (emptyFSM) Snapshot() (raft.FSMSnapshot, error) { return emptyFSM{}, nil }
func (emptyFSM) Restore(r io.ReadCloser) error       { return r.Close() }
func (emptyFSM) Persist(s raft.SnapshotSink) error   { return s.Close() }
func (emptyFSM) Release()                            {}

// bareNode is one node of a cluster that runs only hashicorp/raft. The benchmark compares Leasehold with this cluster.
type bareNode struct {
	raft      *raft.Raft
	transport *raft.NetworkTransport
	store     *raftboltdb.BoltStore
}

// measureBareRaft measures the throughput of hashicorp/raft alone: three nodes with an empty state machine, and bolt logs with fsync below
// dir. It writes the same entry again and again. The result is in bindings a second, and an entry counts as bareEntryBindings.
func measureBareRaft(ctx context.Context, dir string, entry []byte, during time.Duration) (perSecond float64, err error) {
	nodes, err := openBare(dir, 3)
	defer func() { err = errors.Join(err, closeBare(nodes)) }()
	if err != nil {
		return 0, err
	}
	leader, err := bareLeader(ctx, nodes)
	if err != nil {
		return 0, err
	}
	var flying []raft.ApplyFuture
	committed := 0
	start := time.Now()
	for time.Since(start) < during && ctx.Err() == nil {
		for len(flying) < bareInFlight {
			flying = append(flying, leader.Apply(entry, 10*time.Second))
		}
		if err := flying[0].Error(); err != nil {
			return 0, fmt.Errorf("reference raft: apply: %w", err)
		}
		flying = flying[1:]
		committed++
	}
	elapsed := time.Since(start)
	for _, f := range flying {
		if err := f.Error(); err != nil {
			return 0, fmt.Errorf("reference raft: apply: %w", err)
		}
	}
	return float64(committed*bareEntryBindings) / elapsed.Seconds(), ctx.Err()
}

// measureBareStart returns how long a new cluster of hashicorp/raft alone takes to elect its first leader.
func measureBareStart(ctx context.Context, dir string) (took time.Duration, err error) {
	begin := time.Now()
	nodes, err := openBare(dir, 3)
	defer func() { err = errors.Join(err, closeBare(nodes)) }()
	if err != nil {
		return 0, err
	}
	_, err = bareLeader(ctx, nodes)
	return time.Since(begin), err
}

func openBare(dir string, n int) ([]*bareNode, error) {
	var nodes []*bareNode
	var members raft.Configuration
	for i := range n {
		node, err := openBareNode(filepath.Join(dir, fmt.Sprint(i)), fmt.Sprint(i))
		if err != nil {
			return nodes, err
		}
		nodes = append(nodes, node)
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(fmt.Sprint(i)), Address: node.transport.LocalAddr()})
	}
	if err := nodes[0].raft.BootstrapCluster(members).Error(); err != nil {
		return nodes, fmt.Errorf("reference raft: bootstrap: %w", err)
	}
	return nodes, nil
}

func openBareNode(dir, id string) (*bareNode, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("reference raft: %w", err)
	}
	store, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, "raft.db"),
		BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: time.Second}})
	if err != nil {
		return nil, fmt.Errorf("reference raft: open store: %w", err)
	}
	snapshots, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("reference raft: open snapshots: %w", err), store.Close())
	}
	transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 3, 10*time.Second, io.Discard)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("reference raft: listen: %w", err), store.Close())
	}
	c := raft.DefaultConfig()
	c.LocalID, c.LogOutput, c.LogLevel = raft.ServerID(id), io.Discard, "off"
	r, err := raft.NewRaft(c, emptyFSM{}, store, store, snapshots, transport)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("reference raft: start: %w", err), transport.Close(), store.Close())
	}
	return &bareNode{raft: r, transport: transport, store: store}, nil
}

func bareLeader(ctx context.Context, nodes []*bareNode) (*raft.Raft, error) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, n := range nodes {
			if n.raft.State() == raft.Leader {
				return n.raft, nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("reference raft: wait for a leader: %w", context.Cause(ctx))
		}
	}
}

func closeBare(nodes []*bareNode) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.raft.Shutdown().Error(), n.transport.Close(), n.store.Close())
	}
	return errors.Join(errs...)
}
