package leasequery_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// A link-address can select a link only because bindings there came through it. When they have ended, bulk with START_TIME still has to tell of
// the ends: nothing else would. What goes on, or was not asked for, stays out.
func TestBulkTellsOfEndsOnALinkThatHasBecomeEmpty(t *testing.T) {
	const address, relay = "2001:db8:1::a", "3fff::1"
	unlisted := chain("", level(0, relay, "fe80::c"))
	ended := clientData("client-a", 0, iaAddr(address, 0, 0))
	unknown := failure(notConfigured, "no link has the link-address "+relay)
	release := func(p *play) { p.at(2000, p.gone(binding.Released, binding.NA, address, "client-a")) }
	since := query(start(1000), lq(byLink, relay))
	for name, c := range map[string]struct {
		happens func(*play)
		ask     []byte
		want    [][]byte
	}{
		"ended":            {release, since, [][]byte{reply(ended), done()}},
		"ended before":     {release, query(start(3000), lq(byLink, relay)), [][]byte{unknown}},
		"without a time":   {release, query(lq(byLink, relay)), [][]byte{unknown}},
		"by another relay": {release, query(start(1000), lq(byLink, "3fff::2")), [][]byte{failure(notConfigured, "no link has the link-address 3fff::2")}},
		"goes on behind another relay of the link": {func(p *play) { p.at(2000, p.leased(binding.NA, address, "client-a", behind(relayA), on("one"))) },
			since, [][]byte{unknown}},
		"another client has it now": {func(p *play) {
			release(p)
			p.at(0, p.leased(binding.NA, address, "client-b", behind(relayA), on("one")))
		}, since, [][]byte{reply(ended), done()}},
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.NA, address, "client-a", behind(unlisted), on("one")))
			p.expectBulk(query(start(0), lq(byLink, relay)), reply(clientData("client-a", 0, iaAddr(address, 3600, 7200))), done())
			c.happens(p)
			p.expectBulk(c.ask, c.want...)
		})
	}
}

// countingNode counts the entries that its views show.
type countingNode struct {
	*node
	shown int
}

func (n *countingNode) View(ctx context.Context) (proof.View, error) {
	v, err := n.node.View(ctx)
	return countingView{v, n}, err
}

type countingView struct {
	proof.View
	node *countingNode
}

func (v countingView) Select(q binding.Query) binding.Cursor {
	return countingCursor{v.View.Select(q), v.node}
}

func (v countingView) Reselect(_ binding.Cursor, q binding.Query) binding.Cursor { return v.Select(q) }

type countingCursor struct {
	binding.Cursor
	node *countingNode
}

func (c countingCursor) Next(out *binding.Client) bool {
	ok := c.Cursor.Next(out)
	if ok {
		c.node.shown += len(out.Entries)
	}
	return ok
}

// One client can have thousands of leases. Whatever became of them, an answer about a span of time must not read all of them again for each.
func TestBulkReadsAClientWithManyLeasesAFewTimes(t *testing.T) {
	const leases, times = 500, 12
	all := func(change func(address string) binding.Change) (out []binding.Change) {
		for i := range leases {
			out = append(out, change(fmt.Sprintf("2001:db8:1::%x", i+1)))
		}
		return out
	}
	lease := func(p *play, duid string, relay binding.Chain, link string) []binding.Change {
		return all(func(a string) binding.Change { return p.leased(binding.NA, a, duid, behind(relay), on(link)) })
	}
	release := func(p *play) []binding.Change {
		return all(func(a string) binding.Change { return p.gone(binding.Released, binding.NA, a, "a") })
	}
	for name, happens := range map[string]func(*play){
		"nothing":              func(*play) {},
		"ended":                func(p *play) { p.at(2000, release(p)...) },
		"another client's now": func(p *play) { p.at(2000, release(p)...); p.at(0, lease(p, "b", relayA, "one")...) },
		"on another link":      func(p *play) { p.at(2000, lease(p, "a", relayA, "two")...) },
		"behind another relay": func(p *play) { p.at(2000, lease(p, "a", relayB, "one")...) },
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, lease(p, "a", relayA, "one")...)
			happens(p)
			for _, q := range [][]byte{
				query(start(0), lq(byLink, "2001:db8:1::")),
				query(cat(start(0), opt(optEndTime, secondsAt(3000))), lq(byRelayID, "::", opt(optRelayID, []byte("relay-a")))),
			} {
				n := &countingNode{node: p.node}
				request := parsed(t, q, nil)
				request.Over = leasequery.TCP
				a, err := leasequery.New(leasequery.Config{}, n).Begin(t.Context(), request)
				errtest.Must(t, err)
				defer a.Close()
				for more := true; more; {
					if _, more, err = a.Next(nil); err != nil {
						t.Fatal(err)
					}
				}
				if n.shown > times*leases {
					t.Errorf("read %d entries for %d leases", n.shown, leases)
				}
			}
		})
	}
}
