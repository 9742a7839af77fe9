package store_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestOnlyReadsNoOtherLeases: who looks up each lease of a client that has hundreds is not shown all the others each time.
func TestOnlyReadsNoOtherLeases(t *testing.T) {
	slowtest.Skip(t)
	s := storetest.CrowdedClient(300)
	var all, c binding.Client
	before := s.View()
	defer before.Release()
	if !before.Select(binding.Query{}).Next(&all) {
		t.Fatal("no client")
	}
	for i := range all.Entries {
		if e := &all.Entries[i]; i%3 == 0 {
			s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: storetest.Context(s).Clock + 1, Source: "kea", Changes: []binding.Change{{Event: binding.End, Reason: binding.Released,
				Binding: binding.Binding{Kind: e.Kind, Prefix: e.Prefix, DUID: all.DUID, LastTransaction: storetest.Context(s).Clock + 1}}}})
		}
	}
	v := s.View()
	defer v.Release()
	for i := range all.Entries {
		k := binding.Key{Prefix: all.Entries[i].Prefix, Delegated: all.Entries[i].Kind == binding.PD}
		errtest.Must(t, checkOnly(v, k))
		cursor := v.Select(binding.Query{By: binding.ByAddress, Key: k, Ended: true, Only: true})
		if !cursor.Next(&c) || len(c.Entries) != 1 || cursor.Next(&c) {
			t.Fatalf("%v: %d entries", k, len(c.Entries))
		}
	}
}

// checkOnly compares what a walk shows of a key with and without the entries for other keys.
func checkOnly(v *store.View, k binding.Key) error {
	for _, ended := range []bool{false, true} {
		var found [2][]storetest.Shown
		for i := range found {
			found[i] = storetest.Collect(v, v.Select(binding.Query{By: binding.ByAddress, Key: k, Ended: ended, Only: i == 1}))
			for j := range found[i] {
				c := &found[i][j]
				c.Entries = slices.DeleteFunc(c.Entries, func(e storetest.ShownEntry) bool {
					return e.Prefix != k.Prefix.String() || (e.Kind == binding.PD) != k.Delegated
				})
			}
		}
		if d := gocmp.Diff(found[0], found[1]); d != "" {
			return fmt.Errorf("only %v, ended %v (-whole clients +only):\n%s", k, ended, d)
		}
	}
	return nil
}

// checkLinksWithEnds compares the links with ends of what came through a link-address with the model.
func checkLinksWithEnds(v *store.View, m *model, linkAddress netip.Addr) error {
	var got, want []string
	for _, id := range v.SelectEnded(nil, linkAddress) {
		got = append(got, string(v.Links().Identity(id)))
	}
	for _, b := range m.bindings {
		if at, ok := b.Chain.LinkAddress(); ok && at == linkAddress && !isLive(b) {
			want = append(want, b.home)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if want = slices.Compact(want); !slices.Equal(got, want) {
		return fmt.Errorf("links with ends of %v: %x, model has %x", linkAddress, got, want)
	}
	return nil
}
