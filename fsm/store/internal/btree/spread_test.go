package btree_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// fillOf is how many pages the tree has, and how full they are.
func fillOf(t *btree.Tree) (pages int, full float64) {
	used := 0
	var p btree.Path
	for ok := p.Seek(t.Root, t.Height, &record.Key{}); ok; ok = p.NextPage() {
		pages++
		used += p.Page.Used()
	}
	return pages, float64(used) / float64(max(pages, 1)) / btree.PageSize
}

// fillOfPairs is the same of a pair tree.
func fillOfPairs(t *btree.Index) (leaves int, full float64) {
	pairs := 0
	var p btree.IndexPath
	for p.Seek(t.Root, t.Height, btree.Pair{}); p.Settle(); p.Slot = p.Leaf.N {
		leaves++
		pairs += p.Leaf.N
	}
	return leaves, float64(pairs) / float64(max(leaves, 1)) / btree.PairLeafSize
}

func TestFillAfterRandomInserts(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	storetest.BenchLinks(s)
	storetest.FillStore(t, s, 100_000)
	pages, full := fillOf(storetest.Clients(s))
	t.Logf("clients: %d pages, %.0f %% full", pages, 100*full)
	if full < 0.75 {
		t.Errorf("pages are %.0f %% full", 100*full)
	}
	for name, tree := range map[string]*btree.Index{"addresses": storetest.Index(s, "addresses"), "duids": storetest.Index(s, "duids"), "relays": storetest.Index(s, "relays"), "remotes": storetest.Index(s, "remotes")} {
		tree.CatchUp()
		leaves, full := fillOfPairs(tree)
		t.Logf("%s: %d leaves, %.0f %% full", name, leaves, 100*full)
		if full < 0.75 {
			t.Errorf("leaves of %s are %.0f %% full", name, 100*full)
		}
	}
}
