package leasequery

import (
	"fmt"

	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// refusal is the status with which a query is refused or an answer is ended.
type refusal = dhcpv6.StatusCode

func refuse(s dhcpv6.Status, format string, args ...any) *refusal {
	return &refusal{Status: s, Text: fmt.Sprintf(format, args...)}
}

func refuseOutdated() *refusal {
	return refuse(dhcpv6.StatusQueryTerminated, "this server is not up to date; ask another")
}

// endFacts holds the facts from which decideEnding chooses the last message of an answer.
type endFacts struct {
	over       Transport
	hasClients bool // a client has been sent over TCP
	tooLarge   bool // the reply does not fit into a datagram
	outdated   bool // the answer needs the newest state, but the node cannot prove that it is up to date
	mayLack    bool // the view may lack leases, so the answer is partial

	unwatched      string       // the name of a source that no agent watches and that may have more leases; "" if there is none
	alone          partial.View // the view, if the node is cut off from the cluster
	aborted        *refusal     // the status that the caller gave to Answer.Abort
	refused        *refusal     // the refusal from parsing, from checking the requestor's rights, or from selecting the clients
	refusedIfEmpty *refusal     // NotConfigured for a link that is gone; sent only if the link has no ended bindings to report
}

// decideEnding returns the status in the last message of an answer, or nil if that message has none. The last message is a LEASEQUERY-DONE if
// clients have been sent, and otherwise the LEASEQUERY-REPLY (RFC 5460 7.2). The first row that applies decides:
//
//	what has happened                                    status                             connection
//	the caller aborts, as at a limit or a shutdown       the caller's                       closed
//	the node is outdated, at the start or midway         QueryTerminated                    closed
//	the query is wrong or forbidden, or its link unknown that of the refusal
//	UDP: the reply is too large                          UnspecFail
//	UDP: a partial answer has found nothing              no message at all
//	TCP: cut off, within a long read.max_staleness       Success, with a text
//	TCP: cut off                                         QueryTerminated (RFC 5460 5.5)
//	TCP: no agent watches, and clients have been sent    Success, with a text
//	TCP: no agent watches                                QueryTerminated
//	a span of time has nothing on a link that is gone    NotConfigured
//	all clients have been sent, or there are none        none
//
// A reply over UDP that has a client or links needs no ending. Some messages get no Answer at all: see DiscardError and Engine.Refuse. A
// subscription ends only by a refusal, or by Subscription.Abort.
func decideEnding(f *endFacts) (status *refusal, isSilent bool) {
	switch {
	case f.aborted != nil:
		return f.aborted, false
	case f.outdated:
		return refuseOutdated(), false
	case f.refused != nil:
		return f.refused, false
	case f.tooLarge: // RFC 5007 has no status code for this
		return refuse(dhcpv6.StatusUnspecFail, "too large for UDP: use TCP"), false
	case f.over == UDP && (f.mayLack || f.unwatched != ""): // send nothing, because an empty reply would mean that there is no lease
		return nil, true
	case f.mayLack && f.alone.Recent():
		return &refusal{Status: dhcpv6.StatusSuccess, Text: f.alone.Reason()}, false
	case f.mayLack:
		return &refusal{Status: dhcpv6.StatusQueryTerminated, Text: f.alone.Reason()}, false
	case f.unwatched != "":
		return markUnwatched(f.unwatched, f.hasClients), false
	case f.refusedIfEmpty != nil && !f.hasClients:
		return f.refusedIfEmpty, false
	}
	return nil, false
}

// closesConnection reports whether the TCP connection must be closed after the last message (RFC 5460 7.4).
func (f *endFacts) closesConnection() bool { return f.aborted != nil || f.outdated }
