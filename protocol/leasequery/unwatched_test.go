package leasequery_test

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// answerOf returns the messages with which the node answers a query. It returns nil if the node sends no answer.
func answerOf(t *testing.T, n *node, over leasequery.Transport, message []byte) (messages [][]byte) {
	t.Helper()
	m, err := dhcpv6.ParseMessage(message)
	errtest.Must(t, err)
	a, err := leasequery.New(leasequery.Config{}, n).Begin(t.Context(), leasequery.Request{Message: m, Over: over, Requestor: &leasequery.Requestor{}})
	errtest.Must(t, err)
	defer a.Close()
	for more := true; more; {
		var out []byte
		if out, more, err = a.Next(nil); errors.Is(err, leasequery.ErrDiscard) {
			return nil
		}
		errtest.Must(t, err)
		messages = append(messages, out)
	}
	if a.Failed() {
		t.Error("the connection is closed")
	}
	return messages
}

func TestNoAnswerSaysNoLeaseWhileNoAgentWatches(t *testing.T) {
	const terminated, mark = int(dhcpv6.StatusQueryTerminated), "partial answer: no agent watches the source kea, so its newest leases may be missing"
	define := func(prefix string) binding.Change {
		return binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: prefix, Prefixes: []netip.Prefix{netip.MustParsePrefix(prefix)}}}
	}
	n, epoch := (&history{}).node(16), ingestv1.AgentEpoch(1<<16)
	n.store.BeginStatement(1, now-5000, "kea", store.Statement{Epoch: epoch, Agent: "a", Links: true})
	n.store.Apply(store.Batch{Index: 2, Clock: now - 5000, Source: "kea", Epoch: epoch,
		Changes: []binding.Change{define("2001:db8:1::/64"), define("2001:db8:2::/64"), upsert("client-a", binding.NA, "2001:db8:1::a", now-5000)}})
	n.store.EndStatement(3, now-5000, "kea", epoch, store.StatementEnd{})
	n.store.Apply(store.Batch{Index: 4, Clock: now, Source: "pushed", Changes: []binding.Change{define("2001:db8:3::/64")}})
	client, success := clientData("client-a", 5, iaAddr("2001:db8:1::a", 3595, 7195)), opt(optStatus, u16(0), []byte(mark))
	for name, tc := range map[string]struct {
		over leasequery.Transport
		ask  []byte
		want [][]byte
	}{
		"a link with a lease":        {leasequery.TCP, linkQuery("2001:db8:1::1"), [][]byte{reply(success, client), msg(msgDone, success)}},
		"a link without one":         {leasequery.TCP, linkQuery("2001:db8:2::1"), [][]byte{failure(terminated, mark)}},
		"no link":                    {leasequery.TCP, relayQuery("::", "r"), [][]byte{failure(terminated, mark)}},
		"another source's link":      {leasequery.TCP, linkQuery("2001:db8:3::1"), [][]byte{reply()}},
		"an unknown link":            {leasequery.TCP, linkQuery("3fff::1"), [][]byte{failure(notConfigured, "no link has the link-address 3fff::1")}},
		"changes":                    {leasequery.TCP, query(start(0), lq(byLink, "2001:db8:2::1")), [][]byte{reply()}},
		"a leased address":           {leasequery.TCP, addressQuery("::", "2001:db8:1::a"), [][]byte{reply(client), done()}},
		"a known client":             {leasequery.UDP, clientQuery("::", "client-a"), [][]byte{reply(client)}},
		"an unknown client":          {leasequery.UDP, clientQuery("::", "client-b"), nil},
		"a free address":             {leasequery.UDP, addressQuery("::", "2001:db8:1::b"), nil},
		"a prefix outside all links": {leasequery.UDP, addressQuery("::", "2001:db8:8000::"), nil},
		"another source's address":   {leasequery.UDP, addressQuery("::", "2001:db8:3::b"), [][]byte{reply()}},
	} {
		t.Run(name, func(t *testing.T) { compare(t, answerOf(t, n, tc.over, tc.ask), tc.want) })
	}
}
