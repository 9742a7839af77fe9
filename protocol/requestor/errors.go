package requestor

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Errors that callers may want to distinguish.
var (
	// ErrIncomplete means that the connection ended before the answer was complete (RFC 5460 6.3.1).
	ErrIncomplete = errors.New("answer incomplete")
	// ErrTurnedAway means that the server accepted a connection and closed it without an answer. Every error that wraps ErrTurnedAway also
	// wraps ErrIncomplete.
	ErrTurnedAway = errors.New("server closed the connection without an answer; perhaps it is still starting, does not allow this host, or " +
		"allows fewer connections or queries")
	// ErrPartialAnswer matches the *StatusError with which a Leasehold node that is cut off ends its answer. The node has sent the leases
	// that it has, perhaps none. Others may be missing, and some may have ended.
	ErrPartialAnswer = errors.New(wording.PartialAnswer)
	// ErrUnwatched matches the *StatusError with which a Leasehold node ends an answer while no agent watches a DHCP server. The answer has all matching
	// leases that the cluster has, perhaps none, so asking another node does not help. But the cluster's data may be out of date: new leases may be
	// missing, and some of the returned leases may have ended.
	ErrUnwatched = errors.New(wording.Unwatched)
	// ErrProtocol means that the server's answer is malformed or violates the protocol. The connection is then unusable.
	ErrProtocol = errors.New("malformed answer")
	// ErrStalled means that the server sent nothing for Config.DataTimeout (BULK_LQ_DATA_TIMEOUT, RFC 5460 6.3).
	ErrStalled = errors.New("server sent nothing")
	// ErrUnanswered means that the server accepted a connection but did not answer on it. Either the server sent nothing within
	// Config.FirstAnswer, or it did not answer STARTTLS.
	ErrUnanswered = errors.New("server accepted the connection, but does not answer on it; perhaps it serves only a few connections at once")
	// ErrSilent means that the server has sent nothing for Config.Patience. The next server, if there is one, is then asked too.
	ErrSilent = errors.New("server is silent")
	// ErrQuery means that a query cannot be sent. The query is invalid, or it lacks a value that its query type needs, or the caller gave no
	// valid server address.
	ErrQuery = errors.New("query cannot be sent")
	// ErrTooLarge means that an answer has more than Config.MaxAnswer octets.
	ErrTooLarge = errors.New("answer too large")
	// ErrBroken means that the connection cannot be used, because an earlier query on it failed.
	ErrBroken = errors.New("connection is broken")
)

// StatusError is returned when the server ends its answer with an error status (RFC 8415 21.13).
type StatusError struct {
	Status dhcpv6.Status
	Text   string // the server's status message, in UTF-8
	// Partial is true if clients were received before the error: the status was in LEASEQUERY-DONE, not in LEASEQUERY-REPLY.
	Partial bool
}

// Error returns the name of the status with which the server answered, and the server's text.
func (e *StatusError) Error() string {
	s := "server answered " + e.Status.String()
	if e.Partial {
		s = "server ended its answer with " + e.Status.String()
	}
	if e.Status == dhcpv6.StatusSuccess {
		s = "server warns"
	}
	if e.Text == "" {
		return s
	}
	if strings.ContainsFunc(e.Text, func(r rune) bool { return !strconv.IsGraphic(r) }) { // control characters could affect a terminal
		return s + ": " + strconv.QuoteToGraphic(e.Text)
	}
	return s + ": " + e.Text
}

// Is makes errors.Is match ErrPartialAnswer or ErrUnwatched, if e is the status with which a node ends such an answer.
func (e *StatusError) Is(target error) bool {
	if strings.HasPrefix(e.Text, wording.Unwatched) {
		return target == ErrUnwatched
	}
	return target == ErrPartialAnswer && e.Status == dhcpv6.StatusQueryTerminated && strings.HasPrefix(e.Text, wording.PartialAnswer)
}

// Attempt is one failed try to get an answer from one server.
type Attempt struct {
	Server string // the server as given to QueryAny; a host name is shown together with its address
	Err    error
}

// AttemptsError is returned when no server gave a complete answer. It wraps the error of each attempt.
type AttemptsError struct {
	Attempts []Attempt // the failed attempts, in the order in which they failed
}

// last returns the last attempt at each server, in the order in which they first failed, and how many there were.
func (e *AttemptsError) last() (last []Attempt, count map[string]int) {
	count = map[string]int{}
	place := map[string]int{}
	for _, a := range e.Attempts {
		if count[a.Server]++; count[a.Server] == 1 {
			place[a.Server] = len(last)
			last = append(last, a)
			continue
		}
		last[place[a.Server]] = a
	}
	return last, count
}

// Error names every server that was asked, with its last error.
func (e *AttemptsError) Error() string {
	var b strings.Builder
	b.WriteString("no complete answer")
	last, count := e.last()
	for _, a := range last {
		fmt.Fprintf(&b, "; %s: %v", a.Server, a.Err)
		if n := count[a.Server]; n > 1 {
			fmt.Fprintf(&b, " (last of %d attempts)", n)
		}
	}
	return b.String()
}

// Unwrap returns the errors of all attempts.
func (e *AttemptsError) Unwrap() []error {
	errs := make([]error, len(e.Attempts))
	for i, a := range e.Attempts {
		errs[i] = a.Err
	}
	return errs
}

// Refused reports whether the last attempt at every server ended with an error status. If so, all servers were reachable, but they refused
// the query or could not answer it.
func (e *AttemptsError) Refused() bool {
	last, _ := e.last()
	for _, a := range last {
		if _, ok := errors.AsType[*StatusError](a.Err); !ok {
			return false
		}
	}
	return len(last) > 0
}
