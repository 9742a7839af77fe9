package storetest

import (
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/test/fieldtest"
)

// The parts of a store.
var (
	Context = fieldtest.Reader[store.Store, *source.Context]("context")
	Table   = fieldtest.Reader[store.Store, *table.Table]("table")
	Sources = fieldtest.Reader[store.Store, *source.Set]("sources")
	Rules   = fieldtest.Reader[store.Store, *rules.Rules]("rules")
)

// Clients returns the tree of a store's records.
func Clients(s *store.Store) *btree.Tree { return treeOf(s, "clients") }

func treeOf(s *store.Store, name string) *btree.Tree {
	return fieldtest.Reader[table.Table, *btree.Tree](name)(Table(s))
}

// Index returns the index "addresses", "duids", "relays" or "remotes".
func Index(s *store.Store, name string) *btree.Index {
	return fieldtest.Reader[table.Table, *btree.Index](name)(Table(s))
}

// CheckMemory returns an error if the store has lost a page or a leaf.
func CheckMemory(s *store.Store) error {
	facts := fieldtest.Reader[table.Table, [copies.Concerns]*btree.Tree]("facts")(Table(s))
	return Clients(s).Epochs.CheckMemory(append(facts[:], Clients(s), treeOf(s, "places")),
		[]*btree.Index{Index(s, "addresses"), Index(s, "duids"), Index(s, "relays"), Index(s, "remotes")})
}
