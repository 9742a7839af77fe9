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
	timeout          = 10 * time.Second // for one message to be written and answered
	timeoutScale     = 1 << 20          // a receiver gets one timeout for each MiB of a snapshot, at least one; userTimeout ends a connection whose other end takes nothing more
	maxPool          = 3                // idle connections kept per peer
	maxRPCsInFlight  = 2                // deeper pipelines only add latency (hashicorp/raft#541)
	handshakeTimeout = 5 * time.Second
)

// Transport is raft.NetworkTransport without the fast path for heartbeats. It keeps the pre-vote and the close of what it
// embeds: without WithPreVote Raft would silently do without pre-votes.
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
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New starts Raft's transport over the layer. Close it after Raft was shut down.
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

// ErrHeld is what Raft gets for a message of a leader that was not sent.
var ErrHeld = errors.New("not sent: the disk with the log does not respond")

// Hold keeps the messages of a leader back while held says so. Raft's leader writes its log on the goroutine that leads, but
// sends heartbeats and entries from others: so one whose disk stands still would stay the leader of a cluster that can commit
// nothing, for as long as that takes. When the others hear nothing they elect another. held is called from many goroutines.
func (t *Transport) Hold(held func() bool) { t.hold.Store(&held) }

func (t *Transport) held() bool {
	held := t.hold.Load()
	return held != nil && (*held)()
}

// AddressEnd ends the host:port at the beginning of a server's address. What is after it is the cluster's own.
const AddressEnd = "/"

// target is an address that says whom the Raft connection is meant for: id@host:port, and perhaps more after AddressEnd.
func target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

func splitTarget(to raft.ServerAddress) (id, addr string) {
	id, addr, _ = strings.Cut(string(to), "@")
	addr, _, _ = strings.Cut(addr, AddressEnd)
	return id, addr
}

// AppendEntries sends Raft's entries, or a heartbeat, to the server with the id. It sends nothing if its error is ErrHeld or ErrDeposed.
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

// RequestVote asks the server with the id for its vote in Raft's election.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return pastStale(func() error { return t.NetworkTransport.RequestVote(id, target(id, addr), req, resp) })
}

// pastStale repeats a call that may be made twice, while it fails as on an idle connection to a server that has restarted since. Raft asks
// for each vote only once, so such a connection would cost a whole election.
func pastStale(call func() error) error {
	for stale := 0; ; stale++ {
		began := time.Now()
		err := call()
		if op, ok := errors.AsType[*net.OpError](err); err == nil || ok && op.Op == "dial" || stale == maxPool || time.Since(began) >= dialTimeout {
			return err
		}
	}
}

// RequestPreVote asks the server with the id whether it would vote. Raft itself measures that as a vote.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	defer metrics.MeasureSince([]string{"raft", "rpc", "requestPreVote"}, time.Now())
	return pastStale(func() error { return t.NetworkTransport.RequestPreVote(id, target(id, addr), req, resp) })
}

// InstallSnapshot streams a Raft snapshot to the server with the id, unless that has everything in it. Its error is ErrReplaced if the leader's log no
// longer reaches back to the snapshot, and ErrDeposed if its term is over.
func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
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

// TimeoutNow has the server with the id stand for Raft's election at once.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, target(id, addr), req, resp)
}

// HangUp ends everything that this node sends, receives and waits for in Raft. It is called once Raft shuts down.
func (t *Transport) HangUp() { t.layer.HangUp() }

// Close ends every stream of Raft messages and the listener and waits for the layer's goroutines.
func (t *Transport) Close() error {
	t.CloseStreams()
	return t.NetworkTransport.Close()
}
