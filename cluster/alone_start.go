package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/partial"
)

// Raft applies nothing without a leader. So a node that starts alone reads its snapshot and its whole log into a second state machine. An entry
// that was never committed is still a true report of a DHCP server. Nothing of that state reaches Raft's, or the disk.

// Why a node cannot answer from its own log, although it can read it.
var (
	errNeverReady = errors.New("it has never been up to date in its cluster")
	errRestored   = errors.New("its leases were restored or recovered, and the agents have not reported since")
)

// startAlone builds the second state, and lets the node answer from it.
func (n *Node) startAlone(ctx context.Context) {
	began := time.Now()
	m, err := n.replayLog(ctx)
	if err == nil {
		err = n.assumeDocuments(m)
	}
	if err != nil {
		if ctx.Err() == nil {
			why := partial.Damaged
			if errors.Is(err, errNeverReady) {
				why = partial.NeverReady
			} else if errors.Is(err, errRestored) {
				why = partial.Restored
			}
			n.alone.unusable.Store(&why)
			n.log.Warn("this node cannot catch up after its start, and cannot give partial answers", "error", err)
		}
		return
	}
	n.alone.serverDUID.Store(new(m.Settings().ServerDUID))
	n.alone.replayed.Store(m)
	log := n.log.With("newest_entry", time.UnixMilli(int64(m.Clock())).UTC())
	if n.ageOf(m.Clock()) >= n.cfg.MaxIsolation {
		log.Warn("this node gives no partial answers, because its leases are older than read.max_isolation", "max_isolation", n.cfg.MaxIsolation)
	}
	for !n.AnswersAlone() { // a time server may still correct the clock
		if !pause(ctx, n.cfg.ProofInterval) {
			return
		}
	}
	n.alone.answer()
	log.Info("this node cannot catch up after its start, and gives partial answers from its own log", "took", time.Since(began).Round(time.Millisecond))
}

// replayLog returns a new state machine with everything that the node has on its disk.
func (n *Node) replayLog(ctx context.Context) (m *fsm.FSM, err error) {
	var unusable error
	defer func() {
		if unusable != nil {
			_ = recover() // a state machine panics after Halt. The entry may never be committed, so the node must go on
			m, err = nil, unusable
		}
	}()
	note := func(err error) { unusable = err }
	m = fsm.New(fsm.Config{FeedSize: 1, Halt: note, Diverged: note})
	if err := n.storage.Replay(ctx, m); err != nil {
		return nil, err
	}
	v := m.View()
	defer v.Release()
	switch id := m.Settings().ClusterID; {
	case id == "" || id != n.ClusterID():
		return nil, errNeverReady
	case m.Ended() < v.HistorySince(): // see Node.revived
		return nil, errRestored
	}
	return m, nil
}

// assumeDocuments puts the documents of the second state in force, unless Raft's state has caught up meanwhile.
func (n *Node) assumeDocuments(m *fsm.FSM) error {
	a := &n.alone
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.caughtUp || n.deps.AssumeDocuments == nil {
		return nil
	}
	var documents [fsm.DocumentKinds]fsm.Document
	for kind := range fsm.DocumentKinds {
		documents[kind] = m.Document(kind)
	}
	a.assumes.Store(true)
	if err := n.deps.AssumeDocuments(documents); err != nil {
		return fmt.Errorf("put the cluster's rules in force: %w", err)
	}
	return nil
}

// dropAssumedDocuments leaves only committed documents in force. It is called when Raft's state has caught up.
func (n *Node) dropAssumedDocuments() {
	a := &n.alone
	a.mu.Lock()
	defer a.mu.Unlock()
	a.caughtUp = true
	if !a.assumes.Load() {
		return
	}
	if err := n.deps.AssumeDocuments([fsm.DocumentKinds]fsm.Document{}); err != nil {
		n.log.Error("cannot put the cluster's rules in force", "error", err)
	}
	a.assumes.Store(false)
}
