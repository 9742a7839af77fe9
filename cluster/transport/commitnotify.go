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
	"github.com/leasehold/leasehold/internal/dnscache"
)

// CommitNotifier sends a leader's commit index immediately to followers that are serving reads. Raft alone sends the index with its
// next message, up to 20 ms later, and followers do not apply the entries until then. The notification is an ordinary AppendEntries
// request without entries. Its field PrevLogEntry is the index of the newest committed entry. A follower that lacks this entry, or
// is in another term, refuses the message.
type CommitNotifier struct {
	leader    Leader
	sender    *Transport
	link      raft.Transport // sender, or a test's wrapper around it
	committed func() uint64
	news      chan struct{}

	mu        sync.Mutex
	followers map[raft.ServerID]*follower
}

// Leader describes the leader whose commits a CommitNotifier reports.
type Leader struct {
	Cluster string             // the cluster's name
	ID      raft.ServerID      // the leader's server id
	Address raft.ServerAddress // the leader's address in the Raft configuration
	Term    uint64             // the leader's term; the leader must already have a committed entry from this term
	TLS     *mtls.Credentials  // credentials for connections to followers; nil: clear text
	Names   *dnscache.Cache    // resolves the followers' host names, also while DNS fails; may be nil
}

// follower is a server that a CommitNotifier reports commits to.
type follower struct {
	addr  raft.ServerAddress
	known uint64 // the highest commit index that the follower has confirmed
	wants uint64 // the follower wants notifications up to this index
	busy  bool   // a message to the follower is in flight
}

// NewCommitNotifier returns a CommitNotifier, which sends nothing before Run. The callback "committed" must return the leader's
// commit index. The callback intercept lets tests wrap the transport to inject faults, and may be nil.
func NewCommitNotifier(l Leader, committed func() uint64, intercept func(raft.Transport) raft.Transport, log *slog.Logger, raftLog hclog.Logger) (*CommitNotifier, error) {
	layer, err := NewLayer(newDeaf(), string(l.Address), l.Cluster, string(l.ID), log)
	if err != nil {
		return nil, err
	}
	layer.UseNames(l.Names)
	if l.TLS != nil {
		layer.Secure(l.TLS)
	}
	c := &CommitNotifier{leader: l, sender: New(layer, raftLog), committed: committed, news: make(chan struct{}, 1), followers: map[raft.ServerID]*follower{}}
	c.link = c.sender
	if intercept != nil {
		c.link = intercept(c.sender)
	}
	return c, nil
}

// Follow subscribes a server to commit notifications. The subscription ends when a notification fails. If the argument idle is
// true, the server is notified only up to the current commit index, because a message for each commit would make up a tenth of an
// idle server's work. The argument "reaches" is the last index of the server's log, including entries that are still being sent. If
// this index is below the commit index, Follow does not add a new subscription.
func (c *CommitNotifier) Follow(id raft.ServerID, addr raft.ServerAddress, reaches uint64, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	index, f := c.committed(), c.followers[id]
	if f == nil || f.addr != addr {
		if reaches < index {
			return
		}
		f = &follower{addr: addr}
		c.followers[id] = f
	}
	f.wants = math.MaxUint64
	if idle {
		f.wants = index
	}
	if !f.busy && f.known < index {
		c.Notify()
	}
}

// Notify wakes Run to check the commit index and send it to the followers. It does not block.
func (c *CommitNotifier) Notify() {
	select {
	case c.news <- struct{}{}:
	default:
	}
}

// Run notifies followers of commits until ctx ends.
func (c *CommitNotifier) Run(ctx context.Context) error {
	var sending sync.WaitGroup
	for ctx.Err() == nil {
		select {
		case <-c.news:
		case <-ctx.Done():
			continue
		}
		c.mu.Lock()
		index := c.committed()
		for id, f := range c.followers {
			if !f.busy && f.known < min(index, f.wants) {
				f.busy = true
				sending.Go(func() { c.send(id, f, index) })
			}
		}
		c.mu.Unlock()
	}
	c.sender.HangUp()
	sending.Wait()
	return c.sender.Close()
}

// send sends the commit index to one follower. A follower that refuses or does not answer is unsubscribed until the next Follow.
func (c *CommitNotifier) send(id raft.ServerID, f *follower, index uint64) {
	req := &raft.AppendEntriesRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.leader.ID), Addr: []byte(c.leader.Address),
		Term: c.leader.Term, PrevLogEntry: index, PrevLogTerm: c.leader.Term, LeaderCommitIndex: index,
	}
	var resp raft.AppendEntriesResponse
	err := c.link.AppendEntries(id, f.addr, req, &resp)
	c.mu.Lock()
	defer c.mu.Unlock()
	f.busy = false
	if err != nil || !resp.Success {
		if c.followers[id] == f {
			delete(c.followers, id)
		}
		return
	}
	f.known = index
	if min(c.committed(), f.wants) > index {
		c.Notify()
	}
}

// deaf is a listener that never accepts a connection: a CommitNotifier only sends.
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

// Close makes Accept return net.ErrClosed.
func (d deaf) Close() error {
	if d.closed.Err() != nil {
		return errors.New("closed twice")
	}
	d.close()
	return nil
}

// Addr returns an empty address, because the listener has no socket.
func (deaf) Addr() net.Addr { return address("") }
