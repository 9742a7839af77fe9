package leasefile

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

func TestLateUpdateOverwritesARunningLease(t *testing.T) {
	const now = 1000
	lease := func(transaction int64) record.Row {
		return record.Row{Prefix: netip.MustParsePrefix("192.0.2.1/32"), Valid: 100, Expire: transaction + 100}
	}
	deleted, reclaimed := lease(990), lease(850)
	deleted.Valid, deleted.Expire, reclaimed.State = 0, 990, record.StateReclaimed
	other := func(r record.Row) record.Row {
		r.DUID = []byte{2, 0, 0, 0, 0, 2}
		return r
	}
	for name, c := range map[string]struct {
		rows []record.Row
		want bool
	}{
		"renewals":                     {[]record.Row{lease(950), lease(990)}, false},
		"threads":                      {[]record.Row{lease(990), lease(989)}, false},
		"a late update":                {[]record.Row{lease(990), lease(950)}, true},
		"which Kea reclaims":           {[]record.Row{lease(990), lease(850), reclaimed}, true},
		"and a renewal":                {[]record.Row{lease(990), lease(950), lease(995)}, false},
		"a clock that was a day ahead": {[]record.Row{lease(now + 86400), lease(950)}, false},
		"and the next client":          {[]record.Row{lease(now + 86400), lease(850), reclaimed, other(lease(990))}, false},
		"another client in its place":  {[]record.Row{lease(now + 86400), other(lease(990))}, true},
		"a partner's clock":            {[]record.Row{lease(now + 30), lease(950)}, true},
		"a small step of the clock":    {[]record.Row{lease(990), lease(982)}, false},
		"two small steps":              {[]record.Row{lease(990), lease(982), lease(974)}, true},
		"another client just before":   {[]record.Row{lease(990), other(lease(982))}, true},
		"Kea's lease has just run out": {[]record.Row{lease(905), lease(897)}, true},
		"after a release":              {[]record.Row{lease(990), deleted, lease(950)}, false},
		"of a lease that has run out":  {[]record.Row{lease(890), lease(850)}, false},
	} {
		s := NewFileIndex(nil)
		s.now, s.leased = now, blocks[runningLease]{}
		for _, r := range c.rows {
			s.noteOrder(s.last.numberOf(r.Prefix.Addr().As16()), &r)
		}
		if got := len(s.takeOverwritten()) > 0; got != c.want {
			t.Errorf("%s: overwritten = %v", name, got)
		}
	}
}

func TestLenCountsWithoutMemory(t *testing.T) {
	var s FileIndex
	for p := range place(100) { // the first address gets place 0, which means that it has no last line
		s.last.at(s.last.numberOf([16]byte{byte(p)})).place = p
	}
	var n int
	if allocations := testing.AllocsPerRun(10, func() { n = s.Len() }); n != 99 || allocations > 0 {
		t.Errorf("%d addresses with %v allocations, want 99 with none", n, allocations)
	}
}
