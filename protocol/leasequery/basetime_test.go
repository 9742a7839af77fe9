package leasequery_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// RFC 7653 9.3: who asks for the base time gets it in every reply, also in those that refuse a query before it is looked at, and from a node that
// is not up to date.
func TestRefusalsHaveTheBaseTime(t *testing.T) {
	p := playing(t)
	ask, stale := oro(optBaseTime), status(terminated, "this server is not up to date; ask another")
	about := opt(optClientID, []byte("client-a"))
	for _, tc := range []struct {
		name           string
		message        []byte
		refused, begun []byte
	}{
		{"asked beside the query", query(ask, lq(byClientID, "::", about)), subReply(0, status(notAllowed, "no")), subReply(0, stale)},
		{"asked inside it", query(lq(byClientID, "::", about, ask)), subReply(0, status(notAllowed, "no")), subReply(0, stale)},
		{"not asked", query(lq(byClientID, "::", about)), reply(status(notAllowed, "no")), reply(stale)},
		{"a query that is cut short", query(ask, opt(optQuery, []byte{1})), subReply(0, status(notAllowed, "no")),
			subReply(0, status(malformed, "OPTION_LQ_QUERY is malformed: it has 1 octets"))},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p.node.fails = errors.New("no leader")
			request := parsed(t, tc.message, nil)
			request.Over = leasequery.TCP
			e := leasequery.New(leasequery.Config{}, p.node)
			refused, err := e.Refuse(nil, request.Message, dhcpv6.StatusNotAllowed, "no")
			errtest.Must(t, err)
			a, err := e.Begin(t.Context(), request)
			errtest.Must(t, err)
			defer a.Close()
			begun, _, err := a.Next(nil)
			errtest.Must(t, err)
			compare(t, [][]byte{refused, begun}, [][]byte{tc.refused, tc.begun})
		})
	}
}

// RFC 7653 8.4: a subscription can say that it is alive while it looks through changes of others. Who continues from the base time of that message
// misses nothing.
func TestIdleMessageWithinManyChanges(t *testing.T) {
	q := lq(byClientID, "::", opt(optClientID, []byte("client-a")))
	p := playing(t).subscribe(leasequery.Config{}, nil, active(q)).expect(subReply(0))
	for n := range 4 { // a call looks at 1024
		var others []binding.Change
		for i := range 1000 {
			others = append(others, p.leased(binding.NA, fmt.Sprintf("2001:db8:1::%x:%x", n+1, i), fmt.Sprint("other-", n, "-", i)))
		}
		p.at(1000, others...)
	}
	mine := iaAddr("2001:db8:1::a", 3600, 7200)
	p.at(1000, p.leased(binding.NA, "2001:db8:1::a", "client-a"))
	p.expectIdle(subData(2000)).expectIdle(subData(3000))
	if p.sub.Waiting() {
		t.Error("there is more to look through")
	}
	p.expect(subData(5000, clientData("client-a", 0, mine)))
	p.subscribe(leasequery.Config{}, nil, active(q, start(3000)))
	p.expect(subReply(5000), subData(5000, clientData("client-a", 0, mine)), subData(5000, status(catchUpComplete, "")))
}
