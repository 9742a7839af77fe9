package transport

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/hashicorp/raft"
)

// Limits of the transport.
const (
	timeout          = 10 * time.Second // for the answer to a message, from its last progress: see patientSocket
	timeoutScale     = 1 << 20          // to install a snapshot, the receiver gets one timeout for each MiB, at least one
	maxPool          = 3                // idle connections kept per peer
	maxRPCsInFlight  = 2                // deeper pipelines only add latency (hashicorp/raft#541)
	handshakeTimeout = 5 * time.Second
)

// Transport is a raft.NetworkTransport without the fast path for heartbeats; the package comment lists the other differences. It
// implements raft.WithPreVote and raft.WithClose. Without WithPreVote, Raft would silently skip pre-votes.
type Transport struct {
	*raft.NetworkTransport
	layer   *Layer
	loops   *snapshotLoops
	rest    rest
	inbox   chan raft.RPC // what Raft reads: see Pace
	hold    atomic.Pointer[func() bool]
	current atomic.Pointer[func() uint64]
	term    atomic.Pointer[func(index, leads uint64) (uint64, bool)]
	reaches atomic.Pointer[func(index uint64) bool]
	lines   sync.Map // by raft.ServerID: the *indexLine to each server that was asked

	arriving  atomic.Pointer[arrivingSnapshot] // the snapshot that is being received from the leader, or nil
	handOvers sync.Map                         // maps each raft.ServerID to its *handOver
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New starts Raft's transport over the layer. Close the transport after Raft has shut down.
func New(layer *Layer, logger hclog.Logger) *Transport {
	t := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  layer,
		Logger:                  logger,
		MaxPool:                 maxPool,
		MaxRPCsInFlight:         maxRPCsInFlight,
		Timeout:                 timeout,
		MsgpackUseNewTimeFormat: true,
	})
	t.TimeoutScale = timeoutScale
	loops := &snapshotLoops{logger: logger, sent: map[raft.ServerID]int{}, needs: map[raft.ServerID]needed{}}
	return &Transport{NetworkTransport: t, layer: layer, loops: loops, inbox: make(chan raft.RPC)}
}

// SetHeartbeatHandler does nothing: heartbeats reach Raft's main loop through Consumer like every other message
// (hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// ErrHeld is returned to Raft when the transport does not send a leader's message, because that leader cannot commit entries.
// See Transport.Hold.
var ErrHeld = errors.New("not sent: this leader cannot commit entries")

// Hold sets a callback that blocks a leader's messages. While the callback returns true, the transport sends no entries, snapshots or
// heartbeats, so that the other nodes elect a new leader. Raft writes its log on one goroutine and sends messages from other
// goroutines. Without Hold, a leader whose disk hangs would keep sending heartbeats and stay leader, although the cluster can
// commit nothing. The callback must be safe for concurrent use.
func (t *Transport) Hold(held func() bool) { t.hold.Store(&held) }

func (t *Transport) held() bool {
	held := t.hold.Load()
	return held != nil && (*held)()
}

// AddressEnd separates the host:port in a server's address from an optional suffix. The transport ignores the suffix; package
// cluster uses the suffix.
const AddressEnd = "/"

// target returns the address to pass to Layer.Dial: id@host:port, optionally followed by AddressEnd and a suffix.
func target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

func splitTarget(to raft.ServerAddress) (id, addr string) {
	id, addr, _ = strings.Cut(string(to), "@")
	addr, _, _ = strings.Cut(addr, AddressEnd)
	return id, addr
}

// AppendEntries sends log entries or a heartbeat to a server. If it returns ErrHeld or ErrDeposed, nothing was sent.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.held() {
		return ErrHeld
	}
	if t.deposed(req.Term) {
		return ErrDeposed
	}
	err := t.NetworkTransport.AppendEntries(id, target(id, addr), req, resp)
	if err == nil && !resp.Success {
		resp.Success = t.takes(id, addr, req, resp)
	}
	if err == nil && resp.Success && len(req.Entries) > 0 {
		t.loops.entries(id)
		t.loops.took(id, req.Entries[len(req.Entries)-1].Index)
	}
	return err
}

// RequestVote asks the server with the given id for its vote in Raft's election.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return pastStale(func() error { return t.NetworkTransport.RequestVote(id, target(id, addr), req, resp) })
}

// pastStale retries an idempotent call while the failure may come from a pooled connection to a server that has since restarted.
// Raft asks for each vote only once, so a stale connection would cost a whole election.
func pastStale(call func() error) error {
	for stale := 0; ; stale++ {
		began := time.Now()
		err := call()
		if op, ok := errors.AsType[*net.OpError](err); err == nil || ok && op.Op == "dial" || stale == maxPool || time.Since(began) >= dialTimeout {
			return err
		}
	}
}

// RequestPreVote asks a server whether it would vote for this node. It records a separate metric, because Raft's metrics do not
// distinguish pre-votes from votes.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	defer metrics.MeasureSince([]string{"raft", "rpc", "requestPreVote"}, time.Now())
	return pastStale(func() error { return t.NetworkTransport.RequestPreVote(id, target(id, addr), req, resp) })
}

// InstallSnapshot streams a Raft snapshot to a server, unless the server already has all entries that the snapshot covers. It
// returns ErrReplaced if the leader has deleted the entries after the snapshot, and ErrDeposed if the leader's term is over.
func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.held() { // a follower that gets snapshots refuses to vote for another leader
		return ErrHeld
	}
	if t.deposed(req.Term) {
		return ErrDeposed
	}
	t.loops.need(id, needed{index: req.LastLogIndex})
	if reaches := t.reaches.Load(); reaches != nil && !(*reaches)(req.LastLogIndex) {
		t.loops.needless(id)
		return ErrReplaced
	}
	if t.needless(id, addr, req) {
		t.loops.took(id, req.LastLogIndex)
		*resp = raft.InstallSnapshotResponse{RPCHeader: req.RPCHeader, Term: req.Term, Success: true}
		return nil
	}
	whole := &countingReader{Reader: data}
	err := t.NetworkTransport.InstallSnapshot(id, target(id, addr), req, resp, whole)
	if whole.n >= req.Size {
		t.loops.snapshot(id, req.LastLogIndex, req.Size)
	}
	if err != nil {
		t.loops.needless(id)
	} else {
		t.loops.took(id, req.LastLogIndex)
	}
	return err
}

// TimeoutNow asks a server to start an election immediately. Raft uses it to transfer leadership.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	t.handOverTo(id).hasAsked.Store(true)
	return t.NetworkTransport.TimeoutNow(id, target(id, addr), req, resp)
}

// HangUp closes all Raft connections of this node and cancels all dials and waits. Call it when Raft shuts down.
func (t *Transport) HangUp() { t.layer.HangUp() }

// Close closes all Raft connections and the listener, and waits for the layer's goroutines.
func (t *Transport) Close() error {
	t.CloseStreams()
	return t.NetworkTransport.Close()
}
