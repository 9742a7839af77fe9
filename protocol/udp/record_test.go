package udp

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// A query that is dropped without a record looks to the operator like one that a firewall has stopped.
func TestDroppedQueriesAreRecorded(t *testing.T) {
	query := byAddress("::", "2001:db8:1::c")
	deep, _ := nested(ask(1, query), nil, 3)
	for reason, octets := range map[string][]byte{
		"the DUID of another server": ask(1, opt(optServerID, requestorID), query),
		"no-client-id":               msg(msgQuery, 1, query),
		"no-lq-query":                ask(1),
		"malformed options":          ask(1, query[:len(query)-1]),
		"udp.max_hops":               deep,
	} {
		t.Run(reason, func(t *testing.T) {
			log := querylog.New()
			serve(t, house(t), Config{Queries: log, MaxHops: 2}, loopback()).dial(t).send(octets)
			waittest.Until(t, "the query is recorded", func() bool { return len(log.Records(false)) > 0 })
			if o := log.Records(false)[0].Outcomes[0]; o.End != querylog.Refused || !strings.Contains(o.Reason, reason) {
				t.Errorf("recorded %+v", o)
			}
		})
	}
}
