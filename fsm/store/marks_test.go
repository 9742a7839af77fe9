package store_test

import (
	"bytes"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLinksChangedWhenOthersAreSelected asks for the links of addresses after each of many changes.
func TestLinksChangedWhenOthersAreSelected(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	before := uint64(0)
	step := func(what string, grows bool, do func()) {
		t.Helper()
		do()
		v := s.View()
		defer v.Release()
		if after := v.LinksChanged(); after < before || after > before != grows {
			t.Errorf("%s: %d after %d", what, after, before)
		} else {
			before = after
		}
	}
	define := func(event binding.Event, prefix string) func() {
		l := binding.Link{Label: "x", Prefixes: worldPrefix(prefix)}
		return func() {
			s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: storetest.BenchStart, Source: "kea", Changes: []binding.Change{{Event: event, Link: &l}}})
		}
	}
	step("a link", true, define(binding.DefineLink, "2001:db8:7::/48"))
	step("the same link", false, define(binding.DefineLink, "2001:db8:7::/48"))
	step("another prefix", true, define(binding.DefineLink, "2001:db8:8::/48"))
	step("no link", true, define(binding.RemoveLink, "2001:db8:8::/48"))
	step("a client on a link of its own", true, func() { storetest.ApplyClients(s, storetest.BenchStart, storetest.AsIs, 1) })
	step("a renewal", false, func() { storetest.ApplyClients(s, storetest.BenchStart+1000, storetest.AsIs, 1) })
	step("a client on that link", false, func() { storetest.ApplyClients(s, storetest.BenchStart+1000, storetest.AsIs, 1+storetest.BenchRelays) })
	step("the end of one", false, func() {
		storetest.ApplyClients(s, storetest.BenchStart+2000, func(c *binding.Change) { c.Event, c.Reason = binding.End, binding.Released }, 1)
	})
	step("the end of the last", true, func() {
		storetest.ApplyClients(s, storetest.BenchStart+2000, func(c *binding.Change) { c.Event, c.Reason = binding.End, binding.Released }, 1+storetest.BenchRelays)
	})
	step("a restored store in its place", true, func() {
		snapshot := s.Snapshot()
		defer snapshot.Release()
		var buf bytes.Buffer
		if _, err := snapshot.WriteTo(&buf); err != nil {
			t.Fatal(err)
		}
		r, err := store.Restore(&buf)
		errtest.Must(t, err)
		r.Continue(s)
		s = r
	})
}
