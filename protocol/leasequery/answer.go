package leasequery

import (
	"errors"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// clockEvery is the maximum number of clients between two reads of the clock. The clock is also read after the caller has sent the earlier
// messages, because a slow requestor must not get old lifetimes. The answer detects this by a call of ReadClock, or by a buffer that has
// become shorter.
const clockEvery = 16

// tooLargeForUDP is the status text for an answer that does not fit into a datagram. RFC 5007 has no status code for this case.
const tooLargeForUDP = "too large for UDP: use TCP"

// ErrClosed is returned when an Answer or a Subscription is used after its last message or after Close.
var ErrClosed = errors.New("answer is closed")

// phase is how far an answer has come.
type phase uint8

const (
	unsent phase = iota // the REPLY is next
	data                // DATA or DONE is next
	ended               // nothing is next
)

// Answer builds the answer to one query over TCP, one message at a time. It is not safe for concurrent use.
type Answer struct {
	engine     *Engine
	over       Transport
	kind       dhcpv6.QueryType
	id         dhcpv6.TransactionID
	clientID   []byte // the requestor's DUID, copied into the REPLY
	serverDUID []byte
	base       bool // whether every message has OPTION_LQ_BASE_TIME
	dated      bool // whether baseAt is known
	baseAt     binding.Time
	failed     bool
	partial    bool // whether the view may lack leases: see answer_partial.go
	outdated   bool // whether a lease has run out that may have been renewed without this node's knowledge

	refused     *refusal
	aborted     refusal // the status that Abort sent
	view        binding.View
	alone       partial.View // the same view, if the node gives partial answers; else nil
	now         binding.Time // the time from which lifetimes are counted
	selection   binding.Query
	around      netip.Addr     // in a query by address: the address that a binding must equal or contain
	leaving     bool           // whether the client's link is not, or no longer, one that the query selects
	formerly    netip.Addr     // the link-address that may have selected the client's link through a binding that has ended
	span        *changes       // the changes that a query for a span of time asks for; otherwise nil
	asked       netip.Addr     // in a query by address for a span of time: the address in the query
	emptied     *emptied       // in a query for a span of time: the links that have only ended bindings to send, if any
	walks       int            // in a query for a span of time: the number of finished passes over the clients
	other       binding.Client // another client, looked up for the answer about the current one
	holders     *holders       // looks up other clients; nil until the first lookup
	cursor      binding.Cursor // nil when nothing can be found
	found       bool           // whether current already holds the data of the first client
	restrictor  *restrictor
	requested   []dhcpv6.OptionCode
	hidden      hiddenOptions
	relayData   bool
	beside      bool         // whether relay data is beside OPTION_CLIENT_DATA rather than in it
	clientLinks []netip.Addr // link-addresses to send in OPTION_LQ_CLIENT_LINK instead of client data

	phase    phase
	ticks    int // clients left until the clock is read again
	reached  int // length of the caller's buffer after the newest message
	current  clientMessages
	pending  bool // whether current has a client that was not completely sent
	clients  uint64
	bindings uint64
	closed   bool
	envelope int      // octets of the relay messages around this one
	plain    bool     // whether Run may write the messages about plain clients
	head     [16]byte // buffer for the header of the messages that Run writes
	spare    spare
}

// refuse makes the answer a single status.
func (a *Answer) refuse(r *refusal) *Answer {
	a.refused = r
	return a
}

// Next appends the next message of the answer to dst, without the TCP length prefix, and reports whether more messages follow. It returns
// ErrClosed if the answer has already ended or is closed. Over UDP the error wraps ErrDiscard if a partial answer has found no lease.
func (a *Answer) Next(dst []byte) (out []byte, more bool, err error) {
	if a.closed || a.phase == ended {
		return dst, false, ErrClosed
	}
	a.resume(dst)
	out, more, err = a.message(dst)
	a.reached = len(out)
	return out, more, err
}

// resume calls ReadClock if the caller has sent the contents of dst, because sending may have taken a long time.
func (a *Answer) resume(dst []byte) {
	if len(dst) < a.reached {
		a.ReadClock()
	}
}

// ReadClock makes the answer read the clock again, so that the next messages have current lifetimes. If several answers write into one
// shared buffer in turn, call ReadClock before each answer's turn. With a shared buffer, Next cannot detect that the earlier messages were
// sent, and so cannot know that it should read the clock.
func (a *Answer) ReadClock() { a.ticks = 0 }

// tick reads the clock for the lifetimes in the answer, at every clockEvery-th call.
func (a *Answer) tick() {
	if a.ticks--; a.ticks < 0 && !a.base {
		a.now, a.ticks = a.engine.source.Now(a.alone), clockEvery-1
	}
}

// message appends the next message of the answer.
func (a *Answer) message(dst []byte) ([]byte, bool, error) {
	if a.phase == unsent {
		return a.reply(dst)
	}
	if !a.pending && !a.advance() {
		if a.outdated {
			return a.terminate(dst)
		}
		if a.partial {
			return a.endPartial(dst)
		}
		a.phase = ended
		return a.appendBase(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryDone, a.id)), false, nil
	}
	start := len(dst)
	dst = a.appendBase(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryData, a.id))
	return a.tell(dst, start), true, nil
}

// reply appends the LEASEQUERY-REPLY (RFC 5460 5.2.1): with a status, or with the first client, or empty when no client was found.
func (a *Answer) reply(dst []byte) ([]byte, bool, error) {
	start := len(dst)
	if a.refused != nil {
		return a.refusal(dst)
	}
	dst = a.appendReply(dst)
	if !a.advance() {
		if a.outdated {
			return a.terminate(dst[:start])
		}
		if a.partial && a.over == TCP {
			return a.endPartial(dst[:start])
		}
		if a.partial && len(a.clientLinks) == 0 {
			a.phase = ended
			return dst[:start], false, a.engine.mayLack
		}
		if a.emptied != nil && a.emptied.refused != nil {
			a.refuse(a.emptied.refused)
			return a.refusal(dst[:start])
		}
		return a.withoutData(dst, start)
	}
	a.phase = data
	if a.partial && a.over == TCP {
		dst = a.announcePartial(dst)
	}
	dst = a.tell(dst, start)
	if a.over == TCP {
		return dst, true, nil
	}
	a.phase = ended
	if a.pending { // the answer is a single datagram
		a.clients, a.bindings = 0, 0
		a.refuse(refuse(dhcpv6.StatusUnspecFail, tooLargeForUDP))
		return a.refusal(dst[:start])
	}
	return dst, false, nil
}

// refusal appends a LEASEQUERY-REPLY with a status.
func (a *Answer) refusal(dst []byte) ([]byte, bool, error) {
	a.phase = ended
	a.engine.config.Metrics.refused(a.refused.status)
	dst, err := dhcpv6.StatusCode{Status: a.refused.status, Text: a.refused.text}.AppendBinary(a.appendReply(dst))
	return dst, false, err
}

// withoutData ends the LEASEQUERY-REPLY that begins at dst[start] and has no client data: it adds the links of the client (RFC 5007
// 4.1.2.5), if there are any.
func (a *Answer) withoutData(dst []byte, start int) ([]byte, bool, error) {
	a.phase = ended
	if len(a.clientLinks) == 0 {
		return dst, false, nil
	}
	n := len(a.clientLinks) * addressSize
	if len(dst)-start+optionHeader+n > a.room() {
		a.refuse(refuse(dhcpv6.StatusUnspecFail, tooLargeForUDP))
		return a.refusal(dst[:start])
	}
	dst = appendHeader(dst, dhcpv6.OptionLQClientLink, n)
	for _, l := range a.clientLinks {
		dst = appendAddr(dst, l)
	}
	return dst, false, nil
}

// appendReply appends the first part of a LEASEQUERY-REPLY, up to the place for its status or client.
func (a *Answer) appendReply(dst []byte) []byte {
	dst = dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryReply, a.id)
	dst = append(appendHeader(dst, dhcpv6.OptionClientID, len(a.clientID)), a.clientID...)
	return a.appendBase(a.engine.appendServerID(dst, a.serverDUID))
}

// appendBase appends OPTION_LQ_BASE_TIME (RFC 7653 6.3.1) if the query asked for it. In bulk leasequery its value is the view's Clock.
func (a *Answer) appendBase(dst []byte) []byte {
	if !a.base || !a.dated {
		return dst
	}
	return appendBaseTime(dst, a.baseAt)
}

// appendBaseTime appends OPTION_LQ_BASE_TIME to a leasequery answer.
func appendBaseTime(dst []byte, at binding.Time) []byte {
	t := at.BaseTime()
	return append(appendHeader(dst, dhcpv6.OptionLQBaseTime, 4), byte(t>>24), byte(t>>16), byte(t>>8), byte(t))
}

// advance finds the next client for the leasequery answer, or the next part of the current one.
func (a *Answer) advance() bool {
	if a.cursor == nil {
		return false
	}
	for {
		a.tick()
		switch p := &a.current; {
		case a.found:
		case p.next < len(p.order):
			a.nextPart()
			a.renewParts()
		case !a.nextClient():
			return false
		}
		found := a.found || a.look()
		if a.outdated {
			return false
		}
		if found {
			a.found = false
			a.clients++
			a.bindings += uint64(len(a.current.shown))
			a.pending = true
			return true
		}
	}
}

// nextClient reads the next client that the leasequery selects.
func (a *Answer) nextClient() bool {
	if !a.cursor.Next(&a.current.client) && !a.walkAgain() {
		return false
	}
	a.readRenewed()
	if p := &a.current; a.span == nil && alike(p.client.Entries) {
		p.entries, p.several = p.client.Entries, false
	} else {
		a.part()
	}
	return true
}

// tell appends the data of the current client, or as much of it as fits into the message.
func (a *Answer) tell(dst []byte, start int) []byte {
	dst = a.appendClientData(dst, start)
	a.pending = a.current.untold < len(a.current.shown)
	return dst
}

// Abort appends a message that ends the answer early with a status: a LEASEQUERY-REPLY if it is the first message of the answer, otherwise
// a LEASEQUERY-DONE (RFC 5460 7.2).
func (a *Answer) Abort(dst []byte, s dhcpv6.Status, text string) ([]byte, error) {
	if a.closed || a.phase == ended {
		return dst, ErrClosed
	}
	if a.phase == unsent {
		dst = a.appendReply(dst)
	} else {
		dst = a.appendBase(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryDone, a.id))
	}
	a.phase, a.failed, a.aborted = ended, true, refusal{s, text}
	a.engine.config.Metrics.refused(s)
	return dhcpv6.StatusCode{Status: s, Text: text}.AppendBinary(dst)
}

// Failed reports whether the server was unable to answer the query. If so, the caller must send the message with the status, and then close
// the connection (RFC 5460 7.4).
func (a *Answer) Failed() bool { return a.failed }

// A view may also report how much memory it holds. optional_test.go checks that *store.View does.
type (
	pinCounter  interface{ Pinned() int64 }
	keptCounter interface{ Kept() int64 }
)

// Pinned returns how many octets of old state stay in memory only because of this answer's view. It returns 0 if the view cannot report its
// memory use.
func (a *Answer) Pinned() int64 {
	if p, ok := a.view.(pinCounter); ok && !a.closed {
		return p.Pinned()
	}
	return 0
}

// Kept returns how many octets of old state stay in memory because of this answer's view and all newer views. It returns 0 if the view
// cannot report its memory use.
func (a *Answer) Kept() int64 {
	if p, ok := a.view.(keptCounter); ok && !a.closed {
		return p.Kept()
	}
	return 0
}

// Close ends the answer to a leasequery and releases its view. A second call does nothing.
func (a *Answer) Close() {
	if a.closed {
		return
	}
	a.closed = true
	a.engine.config.Metrics.told(a.kind, a.clients, a.bindings)
	if a.view != nil {
		a.view.Release()
		a.view, a.alone, a.cursor = nil, nil, nil
	}
}
