package transport

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// To transfer leadership, Raft queues a request for the goroutine that sends entries to the server. That queue has one place, and the request
// stays there after a timeout. A second transfer then blocks, and Raft refuses all entries meanwhile. If the term ends first, it refuses them
// in every later term.

// turnsAfterHandOver is after how many requests on a pipeline the queue counts as empty. Raft chooses at random before each, so the chance that
// it has passed over the queue halves each time.
const turnsAfterHandOver = 10

// ErrNotCaughtUp means that GuardHandOver has refused a transfer.
var ErrNotCaughtUp = errors.New("that node has not got the newest entries of the log in time: try again later, or choose another node")

// handOver is what is known about the transfers of leadership to one server.
type handOver struct {
	hasAsked  atomic.Bool   // the newest transfer has come as far as TimeoutNow, so it has left nothing in the queue
	term      atomic.Uint64 // of the newest transfer that has failed before that
	turnsLeft atomic.Int64
}

func (t *Transport) handOverTo(id raft.ServerID) *handOver {
	h, _ := t.handOvers.LoadOrStore(id, new(handOver))
	return h.(*handOver)
}

// GuardHandOver calls transfer, which must transfer leadership to the server, and returns its error. It returns ErrNotCaughtUp at once if an
// earlier transfer of the same term may still wait for that server.
func (t *Transport) GuardHandOver(id raft.ServerID, term uint64, transfer func() error) error {
	h := t.handOverTo(id)
	if h.term.Load() == term && h.turnsLeft.Load() > 0 {
		return ErrNotCaughtUp
	}
	h.hasAsked.Store(false)
	err := transfer()
	if err != nil && !h.hasAsked.Load() && !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		h.turnsLeft.Store(turnsAfterHandOver)
		h.term.Store(term)
	}
	return err
}
