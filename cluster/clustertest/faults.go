package clustertest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Kind is the type of a message between nodes.
type Kind string

// The kinds of messages: first those of Raft's transport, then those of the peer service.
const (
	AppendEntries   Kind = "append-entries" // an AppendEntries request with entries
	Heartbeat       Kind = "heartbeat"      // an AppendEntries request without entries
	RequestVote     Kind = "request-vote"
	RequestPreVote  Kind = "request-pre-vote"
	InstallSnapshot Kind = "install-snapshot"
	TimeoutNow      Kind = "timeout-now"
	Probe           Kind = "probe"
	ReadIndex       Kind = "read-index"
	Term            Kind = "term"
	Describe        Kind = "describe"
	Join            Kind = "join"
)

// ErrDropped means that a test has dropped a message. The sender of the message gets an error that wraps ErrDropped.
var ErrDropped = errors.New("dropped by a test")

// Message describes a message between two nodes, for a Hook. From and To are values of Member.Index.
type Message struct {
	From, To int
	Kind     Kind
	Reply    bool // true for a reply, false for a request
}

// Hook is called for each message between nodes. It returns an error to drop the message, and can block to delay it.
type Hook func(Message) error

// faults holds the injected network faults.
type faults struct {
	mu   sync.Mutex
	cuts map[[2]int]bool
	hook Hook
}

func (f *faults) pass(m Message) error {
	f.mu.Lock()
	cut, hook := f.cuts[[2]int{m.From, m.To}], f.hook
	f.mu.Unlock()
	if cut {
		return fmt.Errorf("%s from node %d to node %d: %w", m.Kind, m.From, m.To, ErrDropped)
	}
	if hook != nil {
		return hook(m)
	}
	return nil
}

// Intercept sets the hook that is called for every message between nodes; nil removes it. The hook must be safe for concurrent
// use.
func (c *Cluster) Intercept(h Hook) {
	c.faults.mu.Lock()
	defer c.faults.mu.Unlock()
	c.faults.hook = h
}

// Cut drops all messages in one direction between two nodes, until Heal is called. The first argument is the index of the sender,
// and the second is the index of the receiver. The other direction is not affected.
func (c *Cluster) Cut(from, to int) {
	c.faults.mu.Lock()
	defer c.faults.mu.Unlock()
	c.faults.cuts[[2]int{from, to}] = true
}

// Partition drops all messages between nodes of different groups, until Heal. A node that is in no group is isolated.
func (c *Cluster) Partition(groups ...[]int) {
	group := func(i int) int {
		return slices.IndexFunc(groups, func(g []int) bool { return slices.Contains(g, i) })
	}
	n := len(c.Members())
	for a := range n {
		for b := range n {
			if a != b && (group(a) != group(b) || group(a) < 0) {
				c.Cut(a, b)
			}
		}
	}
}

// Heal removes all cuts and partitions, and the hook.
func (c *Cluster) Heal() {
	c.faults.mu.Lock()
	defer c.faults.mu.Unlock()
	c.faults.cuts, c.faults.hook = map[[2]int]bool{}, nil
}
