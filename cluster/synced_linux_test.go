package cluster_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestAcknowledgedIsSynced runs itself under strace, and finds out from the system calls what a power cut could take from a node.
// Killing a node cannot show that, because the kernel keeps what was written.
func TestAcknowledgedIsSynced(t *testing.T) {
	const traced = "LEASEHOLD_TRACED"
	if os.Getenv(traced) != "" {
		acknowledgeAsFollower(t, acknowledgeAsLeader(t))
		return
	}
	t.Parallel()
	if out, err := exec.Command("strace", "-f", "--seccomp-bpf", "true").CombinedOutput(); err != nil {
		t.Skipf("needs strace: %v\n%s", err, out)
	}
	dir, err := filepath.EvalSymlinks(t.TempDir()) // as strace names open files
	errtest.Must(t, err)
	file := filepath.Join(dir, "trace")
	// With --successful-only, each call is one line, which is printed before the call returns.
	child := exec.Command("strace", "-f", "--seccomp-bpf", "--successful-only", "-y", "-s", "65536", "-e", "trace="+tracedCalls, "-o", file,
		os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
	child.Env = append(os.Environ(), traced+"=1", "TMPDIR="+dir, "GOTMPDIR="+dir)
	out, err := child.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	trace, err := os.ReadFile(file)
	errtest.Must(t, err)
	if got, want := checkTrace(t, dir, string(trace)), bytes.Count(out, []byte(acknowledgement)); got != want || got == 0 {
		t.Errorf("the trace has %d of %d acknowledgements", got, want)
	}
}

// acknowledged marks in the trace that all files of the nodes must be synced by now.
// A write since the last mark must have the evidence in its path or its data, so that a node cannot pass by writing later.
func acknowledged(what, evidence string) { fmt.Printf("%s%s|%s|\n", acknowledgement, what, evidence) }

// acknowledgeAsLeader takes the only node of a cluster through its life, and returns a snapshot of it.
func acknowledgeAsLeader(t *testing.T) []byte {
	c := clustertest.New(t, clustertest.Options{Voters: 1, Config: func(_ int, c *cluster.Config) {
		// No write of the leader's own may be under way when it acknowledges another.
		c.TickInterval, c.CheckpointInterval = time.Hour, time.Hour
		c.TrailingLogs = 0
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLease = 50*time.Millisecond, 50*time.Millisecond, 50*time.Millisecond
	}})
	m := c.Leader()
	c.Until("the leader has raised the format level", func() bool { return m.FSM().Level() == fsm.MaxLevel })
	acknowledged("a new cluster", "cluster_id")

	putLease(t, c, 1, 0, 100)
	acknowledged("a leader's entry", "raft.db")

	snapshot := savedSnapshot(t, m)
	acknowledged("a leader's snapshot", "state.bin")
	if first, err := m.Node().FirstIndex(); err != nil || first == 1 {
		t.Fatalf("the log was not cut: %v", err)
	}

	m.Stop()
	_, err := recoverNode(t, m)
	errtest.Must(t, err)
	acknowledged("a recovery", "recovery.json")

	m.Dir += "-restored/in/new/folders"
	_, err = restoreNode(t, m, snapshot)
	errtest.Must(t, err)
	acknowledged("a restoration", "state.bin")
	return snapshot
}

// acknowledgeAsFollower plays candidates and leaders at the Raft port of a node that waits for its cluster.
func acknowledgeAsFollower(t *testing.T, snapshot []byte) {
	links := make(chan raft.Transport, 1) // the node's own, without the checks of a leader; it can also call the node
	c := clustertest.Start(t, clustertest.Options{
		Voters: 1,
		Config: func(_ int, c *cluster.Config) { c.BootstrapExpect = 0 },
		Deps: func(_ *clustertest.Member, d *cluster.Deps) {
			d.Intercept = func(own raft.Transport) raft.Transport {
				acknowledged("the identity of a node that may vote", "has_log")
				links <- own.(*transport.Transport).NetworkTransport
				return own
			}
		},
	})
	m, link := c.Member(0), <-links
	id, address := raft.ServerID(m.Node().ID()), raft.ServerAddress(m.Node().ID()+"@"+m.RaftAddress())
	from := func(name string) raft.RPCHeader {
		return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(name), Addr: []byte(m.RaftAddress() + "/" + name)}
	}
	vote := func(term uint64, candidate string) {
		var answer raft.RequestVoteResponse
		err := link.RequestVote(id, address, &raft.RequestVoteRequest{RPCHeader: from(candidate), Term: term}, &answer)
		if err != nil || !answer.Granted {
			t.Fatalf("vote in term %d: %+v, %v", term, answer, err)
		}
	}
	send := func(term uint64, entries ...*raft.Log) {
		var answer raft.AppendEntriesResponse
		err := link.AppendEntries(id, address, &raft.AppendEntriesRequest{RPCHeader: from("winner"), Term: term, Entries: entries}, &answer)
		if err != nil || !answer.Success {
			t.Fatalf("append in term %d: %+v, %v", term, answer, err)
		}
	}

	vote(1, "loser")
	acknowledged("a vote in a new term", "loser")
	send(2)
	acknowledged("a term", "raft.db")
	vote(2, "winner")
	acknowledged("a vote in a known term", "winner")
	send(2, &raft.Log{Index: 1, Term: 2, Data: []byte("first entry")})
	acknowledged("a follower's entry", "first entry")
	send(3, &raft.Log{Index: 1, Term: 3, Data: []byte("other entry")})
	acknowledged("an entry that replaces another", "other entry")

	info, err := fsm.VerifySnapshot(bytes.NewReader(snapshot))
	errtest.Must(t, err)
	var answer raft.InstallSnapshotResponse
	err = link.InstallSnapshot(id, address, &raft.InstallSnapshotRequest{
		RPCHeader: from("winner"), SnapshotVersion: raft.SnapshotVersionMax, Term: 3, LastLogIndex: info.Index, LastLogTerm: 3,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: int64(len(snapshot)),
	}, &answer, bytes.NewReader(snapshot))
	if err != nil || !answer.Success {
		t.Fatalf("install the snapshot: %+v, %v", answer, err)
	}
	acknowledged("a received snapshot", "state.bin")

	errtest.Must(t, storage.SaveRevoked(m.Dir, new(storage.CertificateID("01"))))
	acknowledged("a revocation", "revoked.txt")
	m.Node().Diverged(fsm.ErrDiverged)
	acknowledged("a divergence", "diverged.txt")
}
