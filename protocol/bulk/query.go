package bulk

import (
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// answer is what a query streams: *leasequery.Answer, or a single message that is made in this package.
type answer interface {
	// Next appends one message, without a frame, to dst and reports whether another follows.
	Next(dst []byte) (out []byte, more bool, err error)
	// Abort appends the message that ends the answer early with a status: LEASEQUERY-REPLY if none was sent, else
	// LEASEQUERY-DONE (RFC 5460 7.2).
	Abort(dst []byte, s dhcpv6.Status, text string) ([]byte, error)
	// Failed reports that the server could not answer the query: its connection then ends after the status (RFC 5460 7.4).
	Failed() bool
	// Pinned is how many octets of old state are in memory only because of this answer.
	Pinned() int64
	// Kept is how many octets of old state this answer and all that began later keep in memory together.
	Kept() int64
	// Close releases the view that the answer reads.
	Close()
}

// runner is an answer over TCP that can append many messages at once: *leasequery.Answer.
type runner interface {
	// ReadClock has the lifetimes of the next messages counted from the current time: sending the earlier ones may have taken long.
	ReadClock()
	// Run appends messages, as frames, until dst has stop octets, and returns how many. Where it ends before that, Next has the next one.
	Run(dst []byte, stop int) (out []byte, messages int)
}

// query is one message that gets an answer, from its arrival until the kernel has the last octet of the answer.
type query struct {
	id      uint32
	arrived time.Time
	begun   time.Time // when it got its view
	tokens  *tokens   // its requestor's, while it holds one of them
	joined  bool      // whether it is a subscription, and holds a place among them
	answer  answer    // nil until it was begun
	closed  bool      // whether answer was closed
	ended   bool      // whether its last message is gathered: from then on its transaction-id is free; guarded by conn.mu

	// For the log of queries.
	from     querylog.From
	outcome  querylog.Outcome
	value    [24]byte           // memory for most values in outcome
	progress *querylog.Progress // of a subscription that was accepted
}

// close releases what an answer over TCP holds, once.
func (q *query) close() {
	if q.answer != nil && !q.closed {
		q.closed = true
		q.answer.Close()
	}
}

// reply is an answer that is one message, made in advance.
type reply struct{ message []byte }

func (r *reply) Next(dst []byte) ([]byte, bool, error) { return append(dst, r.message...), false, nil }

// Abort sends the message over TCP unchanged: it is the whole answer, and short.
func (r *reply) Abort(dst []byte, _ dhcpv6.Status, _ string) ([]byte, error) {
	return append(dst, r.message...), nil
}

func (r *reply) Failed() bool  { return false }
func (r *reply) Pinned() int64 { return 0 }
func (r *reply) Kept() int64   { return 0 }
func (r *reply) Close()        {}
