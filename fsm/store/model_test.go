package store_test

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// model is a simple reference for the store: a list of bindings, which is scanned for every query. The model does not decide between conflicting reports.
// Package rules has the tests for those decisions.
type model struct {
	bindings []*held     // both active and ended bindings
	links    *link.Table // gets the same definitions as the store
	clock    binding.Time
}

// held is a binding of the model, or an end of one.
type held struct {
	binding.Binding
	source  string
	state   binding.State
	home    string // identity of its link
	change  uint64
	changed binding.Time
}

func newModel() *model { return &model{links: link.New()} }

// load replaces the model's bindings with those of the store. It reads the records directly, without any index or cursor.
func (m *model) load(s *store.Store) {
	v := s.View()
	defer v.Release()
	m.bindings = nil
	storetest.Table(s).Walk(&record.EntryKey{}, func(place uint64, r record.Record, p record.Packed) bool {
		e := r.Unpack(p)
		b := binding.Binding{Kind: e.Kind, Prefix: netip.PrefixFrom(netip.AddrFrom16(e.Octets), int(e.Bits)), DUID: bytes.Clone(r.DUID()), IAID: e.IAID,
			Preferred: e.Preferred, Valid: e.Valid, LastTransaction: e.LastTransaction,
			Chain: bytes.Clone(e.Chain), LinkName: bytes.Clone(e.LinkName), Options: bytes.Clone(e.Options)}
		m.bindings = append(m.bindings, &held{Binding: b, source: v.SourceName(e.Source), state: e.State,
			home: string(v.Links().Identity(record.LinkOf(place))), change: e.Change, changed: binding.ChangeTime(e.Change)})
		return true
	})
}

func (m *model) live(k binding.Key) *held {
	for _, b := range m.bindings {
		if b.state == binding.Active && b.Key() == k {
			return b
		}
	}
	return nil
}

func (m *model) homeID(b *held) binding.LinkID {
	f := link.Facts{Source: b.source, Name: b.LinkName, Prefix: b.Prefix, Delegated: b.Kind == binding.PD}
	if a, ok := b.Chain.LinkAddress(); ok {
		f.LinkAddress = a
	}
	if b.Kind == binding.PD && len(b.Chain) == 0 {
		var anchor *held
		for _, x := range m.bindings {
			if x.state == binding.Active && x.Kind != binding.PD && len(x.Chain) == 0 && x.source == b.source &&
				bytes.Equal(x.DUID, b.DUID) && (anchor == nil || x.Prefix.Addr().Less(anchor.Prefix.Addr())) {
				anchor = x
			}
		}
		if anchor != nil {
			f.Anchor = m.homeID(anchor)
		}
	}
	return m.links.Home(f)
}

func (m *model) homeOf(b *held) string {
	id := m.homeID(b)
	return string(m.links.Snapshot().Identity(id))
}

// clients groups the bindings; only clients that have an entry for which match is true.
func (m *model) clients(match func(*held) bool) map[[2]string][]*held {
	out := map[[2]string][]*held{}
	for _, b := range m.bindings {
		if match(b) {
			out[[2]string{b.home, string(b.DUID)}] = nil
		}
	}
	for _, b := range m.bindings {
		k := [2]string{b.home, string(b.DUID)}
		if _, ok := out[k]; ok {
			out[k] = append(out[k], b)
		}
	}
	for _, es := range out {
		slices.SortFunc(es, compareHeld)
	}
	return out
}

// compareHeld orders a client's entries.
func compareHeld(x, y *held) int {
	return cmp.Or(cmp.Compare(x.Kind, y.Kind), x.Prefix.Addr().Compare(y.Prefix.Addr()),
		cmp.Compare(x.Prefix.Bits(), y.Prefix.Bits()), cmp.Compare(min(x.state, 1), min(y.state, 1)), cmp.Compare(x.change, y.change))
}

// configured is the identities of the links that are defined.
func (m *model) configured() (ids []binding.LinkID) {
	l := m.links.Snapshot()
	for id := range l.All() {
		if len(l.Labels(id)) > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// holding is the identities of the links that hold a, sorted: defined ones before those that only have bindings, by longest match.
func (m *model) holding(a netip.Addr) []string {
	var defined, others []string
	l := m.links.Snapshot()
	for _, id := range m.configured() {
		defined = append(defined, string(l.Identity(id)))
	}
	for _, b := range m.bindings {
		if !slices.Contains(defined, b.home) {
			others = append(others, b.home)
		}
	}
	for _, list := range [][]string{defined, others} {
		var best []string
		bits := -1
		for _, identity := range list {
			for i := 0; i < len(identity); i += 17 {
				p := netip.PrefixFrom(netip.AddrFrom16([16]byte([]byte(identity[i:i+16]))), int(identity[i+16]))
				if !p.Contains(a) || p.Bits() < bits {
					continue
				}
				if p.Bits() > bits {
					best, bits = nil, p.Bits()
				}
				best = append(best, identity)
			}
		}
		if bits >= 0 {
			slices.Sort(best)
			return slices.Compact(best)
		}
	}
	return nil
}

// selectLinks is the identities of the links that a link-address selects, sorted.
func (m *model) selectLinks(a netip.Addr) []string {
	l := m.links.Snapshot()
	out := m.holding(a)
	for _, id := range m.configured() {
		if slices.Contains(l.Relays(id), a) {
			out = append(out, string(l.Identity(id)))
		}
	}
	for _, b := range m.bindings {
		if la, ok := b.Chain.LinkAddress(); b.state == binding.Active && ok && la == a {
			out = append(out, b.home)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
