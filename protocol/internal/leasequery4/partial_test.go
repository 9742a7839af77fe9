package leasequery4_test

import (
	"testing"

	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/test/worldtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

func (w *world) ViewAlone() partial.View {
	if !w.alone.Load() {
		return nil
	}
	return worldtest.AloneView{View: w.Store.View(), Time: w.Now()}
}

func TestNodeWithoutAMajorityCallsNoAddressFree(t *testing.T) {
	for _, w := range []*world{newAgent(t).w, newWorld(t).state("kea", true, subnet("198.51.100.0/24", "198.51.100.8/30"), anna)} {
		n := serve(w, anybody)
		w.alone.Store(true)
		n.lists(forAll, "active 198.51.100.9", "done 2")
		n.lists(byMAC(9), "done 2")
		for _, query := range []message{byAddress("198.51.100.8"), byMAC(9)} {
			n.silent(n.relay, query.octets(), leasequery.DiscardNotFresh)
		}
		n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
	}
}
