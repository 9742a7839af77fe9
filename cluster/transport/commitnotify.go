package transport

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/mtls"
)

// Herald tells those followers of one leader that have readers immediately how far the log is committed. Raft tells them with its next
// message, up to 20 ms later, and until then they do not apply the entries. It sends a message that Raft itself could send: AppendEntries without
// entries, after the newest committed one. A follower that lacks this entry, or is in another term, refuses the message.
type Herald struct {
	leader    Leader
	sender    *Transport
	link      raft.Transport // sender, or what was put around it
	committed func() uint64
	news      chan struct{}

	mu        sync.Mutex
	followers map[raft.ServerID]*follower
}

// Leader describes the leader whose commits a Herald reports.
type Leader struct {
	Cluster string             // the cluster's name
	ID      raft.ServerID      // the leader's
	Address raft.ServerAddress // as Raft has it
	Term    uint64             // in which it leads and has committed an entry
	TLS     *mtls.Credentials  // nil: clear text
}

// follower is a server that a Herald reports commits to.
type follower struct {
	addr  raft.ServerAddress
	told  uint64 // up to where it knows that the log is committed
	wants uint64 // up to where it wants to know
	busy  bool   // it is being told
}

// NewHerald makes a Herald, which tells nobody before Run. committed returns how far the leader's log is committed. Tests use intercept to put faults
// between the Herald and its connections; nil: none.
func NewHerald(l Leader, committed func() uint64, intercept func(raft.Transport) raft.Transport, log *slog.Logger, raftLog hclog.Logger) (*Herald, error) {
	layer, err := NewLayer(newDeaf(), string(l.Address), l.Cluster, string(l.ID), log)
	if err != nil {
		return nil, err
	}
	if l.TLS != nil {
		layer.Secure(l.TLS)
	}
	h := &Herald{leader: l, sender: New(layer, raftLog), committed: committed, news: make(chan struct{}, 1), followers: map[raft.ServerID]*follower{}}
	h.link = h.sender
	if intercept != nil {
		h.link = intercept(h.sender)
	}
	return h, nil
}

// Follow makes the Herald tell a server of commits from now on, until that fails once. An idle server is told only of what is committed now: a message
// for each commit would be a tenth of its work. A server is not added if its log, with the entries on their way to it (reaches), ends before the
// newest commit.
func (h *Herald) Follow(id raft.ServerID, addr raft.ServerAddress, reaches uint64, idle bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	index, f := h.committed(), h.followers[id]
	if f == nil || f.addr != addr {
		if reaches < index {
			return
		}
		f = &follower{addr: addr}
		h.followers[id] = f
	}
	if f.wants = math.MaxUint64; idle {
		f.wants = index
	}
	if !f.busy && f.told < index {
		h.Tell()
	}
}

// Tell makes the Herald check how far the log is committed. It does not wait.
func (h *Herald) Tell() {
	select {
	case h.news <- struct{}{}:
	default:
	}
}

// Run tells followers of commits until ctx ends.
func (h *Herald) Run(ctx context.Context) error {
	var telling sync.WaitGroup
	for ctx.Err() == nil {
		select {
		case <-h.news:
		case <-ctx.Done():
			continue
		}
		h.mu.Lock()
		index := h.committed()
		for id, f := range h.followers {
			if !f.busy && f.told < min(index, f.wants) {
				f.busy = true
				telling.Go(func() { h.tell(id, f, index) })
			}
		}
		h.mu.Unlock()
	}
	h.sender.HangUp()
	telling.Wait()
	return h.sender.Close()
}

// tell tells one follower. If that refuses or does not answer, only Raft tells it of commits, until the next Follow.
func (h *Herald) tell(id raft.ServerID, f *follower, index uint64) {
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(h.leader.ID), Addr: []byte(h.leader.Address)},
		Term:      h.leader.Term, PrevLogEntry: index, PrevLogTerm: h.leader.Term, LeaderCommitIndex: index,
	}
	var resp raft.AppendEntriesResponse
	err := h.link.AppendEntries(id, f.addr, req, &resp)
	h.mu.Lock()
	defer h.mu.Unlock()
	f.busy = false
	if err != nil || !resp.Success {
		if h.followers[id] == f {
			delete(h.followers, id)
		}
		return
	}
	if f.told = index; min(h.committed(), f.wants) > index {
		h.Tell()
	}
}

// deaf is a listener to which nobody can connect: a Herald only sends.
type deaf struct {
	closed context.Context
	close  context.CancelFunc
}

func newDeaf() deaf {
	var d deaf
	d.closed, d.close = context.WithCancel(context.Background())
	return d
}

// Accept waits until the listener is closed.
func (d deaf) Accept() (net.Conn, error) {
	<-d.closed.Done()
	return nil, net.ErrClosed
}

// Close ends Accept.
func (d deaf) Close() error {
	if d.closed.Err() != nil {
		return errors.New("closed twice")
	}
	d.close()
	return nil
}

// Addr is no address: nobody can connect.
func (deaf) Addr() net.Addr { return address("") }
