package bulk

import (
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// answer is what a query streams: *leasequery.Answer, or a single message that is made in this package.
type answer interface {
	// Next appends one message to dst, without the TCP length prefix, and reports whether more follow.
	Next(dst []byte) (out []byte, more bool, err error)
	// Abort appends the message that ends the answer early with a status: LEASEQUERY-REPLY if none was sent, else
	// LEASEQUERY-DONE (RFC 5460 7.2).
	Abort(dst []byte, s dhcpv6.Status, text string) ([]byte, error)
	// Failed reports whether the server was unable to answer the query. The connection then ends after the status (RFC 5460 7.4).
	Failed() bool
	// Pinned returns how many octets of old state stay in memory only because of this answer.
	Pinned() int64
	// Kept returns how many octets of old state stay in memory because of this answer and all that began later.
	Kept() int64
	// Close releases the view that the answer reads.
	Close()
}

// runner is an answer over TCP that can append many messages at once: *leasequery.Answer.
type runner interface {
	// ReadClock makes the next messages count lifetimes from the current time, because sending the earlier ones may have taken long.
	ReadClock()
	// Run appends framed messages until dst has stop octets, and returns their number. If it stops earlier, call Next for the next message.
	Run(dst []byte, stop int) (out []byte, messages int)
}

var _ runner = (*leasequery.Answer)(nil)

// listing is an answer that lists leases.
type listing interface{ Partial() bool }

var _, _ listing = (*leasequery.Answer)(nil), (*leasequery4.Answer)(nil)

// isPartial reports whether the answer may be missing leases. Call it before the answer is closed.
func isPartial(a answer) bool {
	p, ok := a.(listing)
	return ok && p.Partial()
}

// query is one message that gets an answer, from its arrival until the kernel has the last octet of the answer.
type query struct {
	id      uint32
	arrived time.Time
	begun   time.Time // when the answer got its view
	tokens  *tokens   // the requestor's semaphore, while the query holds a token of it
	joined  bool      // whether the query is a subscription that has joined the hub
	answer  answer    // nil until it was begun
	partial bool      // see isPartial
	closed  bool      // whether answer was closed
	ended   bool      // whether its last message is in the send buffer, which frees its transaction-id; guarded by conn.mu

	// For the log of queries.
	from     querylog.From
	outcome  querylog.Outcome
	value    [24]byte           // memory for most values in outcome
	progress *querylog.Progress // of a subscription that was accepted
	// The positions of the answer in all that is written to the connection; other answers may lie between them. end is 0 until it is written.
	start, end uint64
	missed     bool // whether it was recorded as not arrived; guarded by delivery.mu
}

// close releases the resources of the query's answer, once.
func (q *query) close() {
	if q.answer != nil && !q.closed {
		q.closed = true
		q.answer.Close()
	}
}

// reply is an answer that is one message, made in advance.
type reply struct{ message []byte }

func (r *reply) Next(dst []byte) ([]byte, bool, error) { return append(dst, r.message...), false, nil }

// Abort appends the prepared message unchanged, because it is short and is the whole answer.
func (r *reply) Abort(dst []byte, _ dhcpv6.Status, _ string) ([]byte, error) {
	return append(dst, r.message...), nil
}

func (r *reply) Failed() bool  { return false }
func (r *reply) Pinned() int64 { return 0 }
func (r *reply) Kept() int64   { return 0 }
func (r *reply) Close()        {}
