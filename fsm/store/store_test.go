package store_test

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/fieldtest"
)

// heldView is a view that is still held, and what it showed when it was taken.
type heldView struct {
	view *store.View
	all  []storetest.Shown
	hash [32]byte
}

// machine drives a store and the model side by side.
type machine struct {
	store *store.Store
	model *model
	index uint64
	views []heldView
	steps int

	listsLinks map[string]bool // for each source, whether its newest resync includes the link definitions
}

func newMachine(h record.Hasher) *machine {
	x := &machine{store: store.NewWithHasher(h), model: newModel(), listsLinks: map[string]bool{}}
	x.model.clock = 1_000_000
	return x
}

// apply sends one random change to the store. It checks that a lease of a new address is stored unchanged. It also checks that the leases of other clients
// at other addresses stay the same.
func (x *machine) apply(t *rapid.T) {
	x.index++
	source, c := rapid.SampledFrom(storetest.WorldSources).Draw(t, "source"), storetest.DrawChange(t, x.model.clock)
	before := x.model.bindings
	counts := x.store.Apply(store.Batch{Index: x.index, Clock: x.model.clock, Source: source, Epoch: 1, Changes: []binding.Change{c}})
	if n := counts.Changed + counts.Unchanged + counts.Ignored; n != 1 {
		t.Fatalf("%d changes counted of one", n)
	}
	switch c.Event {
	case binding.DefineLink:
		x.model.links.Define(source, c.Link)
	case binding.RemoveLink:
		x.model.links.Remove(source, c.Link.Label)
	}
	x.settle(t)
	b := &c.Binding
	isNew := c.Event == binding.Upsert && !slices.ContainsFunc(before, func(old *held) bool { return old.Key() == b.Key() })
	if got := x.model.live(b.Key()); isNew && (got == nil || got.source != source || !sameLease(&got.Binding, b)) {
		t.Fatalf("the new lease %+v is stored as %+v", b, got)
	}
	for _, old := range before {
		mayEnd := old.Key() == b.Key() || bytes.Equal(old.DUID, b.DUID)
		if now := x.model.live(old.Key()); isLive(old) && !mayEnd && (now == nil || !sameLease(&now.Binding, &old.Binding)) {
			t.Fatalf("%+v has changed %+v to %+v", c, old, now)
		}
	}
}

func sameLease(a, b *binding.Binding) bool {
	sameTimes := a.Valid == b.Valid && a.Preferred == b.Preferred && a.LastTransaction == b.LastTransaction
	return sameTimes && a.IAID == b.IAID && bytes.Equal(a.DUID, b.DUID) && bytes.Equal(a.Chain, b.Chain) && bytes.Equal(a.Options, b.Options)
}

// settle lets the store move its bindings to their correct links, and then loads the model. It checks that each address has at most one lease, and that the
// lease is on the correct link. The link is not checked during a sweep, because the store does not move a lease that the sweep will end.
func (x *machine) settle(t *rapid.T) {
	x.store.ReviewAll(x.model.clock)
	x.model.load(x.store)
	for _, b := range x.model.bindings {
		if isLive(b) && x.model.live(b.Key()) != b {
			t.Fatalf("%v has two leases", b.Prefix)
		}
		if isLive(b) && len(x.store.Sweeping()) == 0 && x.model.homeOf(b) != b.home {
			t.Fatalf("%v is on link %x, want %x", b.Prefix, b.home, x.model.homeOf(b))
		}
	}
}

// resync picks a random source. It ends that source's resync if one is in progress, and otherwise begins one.
func (x *machine) resync(t *rapid.T) {
	x.index++
	name := rapid.SampledFrom(storetest.WorldSources).Draw(t, "source")
	if src := storetest.Sources(x.store).ByName[name]; src == nil || !src.Resyncing {
		links := rapid.Bool().Draw(t, "links")
		if x.listsLinks[name] = links; links {
			x.model.links.BeginSweep(name)
		}
		x.store.BeginStatement(x.index, x.model.clock, name, store.Statement{Epoch: 1, All: true, Links: links})
		return
	}
	x.store.EndStatement(x.index, x.model.clock, name, 1, store.StatementEnd{})
	if x.listsLinks[name] {
		x.model.links.EndSweep(name)
	}
	x.maintain(t)
}

func (x *machine) tick(t *rapid.T) {
	x.model.clock += binding.Time(rapid.SampledFrom([]int{1, 500, 1000, 15_000, 700_000}).Draw(t, "milliseconds"))
}

func (x *machine) maintain(t *rapid.T) {
	for more := true; more; {
		x.index++
		_, more = x.store.Maintain(x.index, x.model.clock, 1)
	}
	x.settle(t)
	for _, b := range x.model.bindings {
		if at, ends := binding.Expiry(b.Valid, b.LastTransaction); isLive(b) && ends && at <= x.model.clock {
			t.Fatalf("nothing more to maintain, but %v has run out", b.Prefix)
		}
	}
}

func (x *machine) hold(*rapid.T) {
	v := x.store.View()
	x.views = append(x.views, heldView{v, storetest.Collect(v, everyClient(v)), v.Hash()})
}

func (x *machine) release(t *rapid.T) {
	if len(x.views) == 0 {
		return
	}
	i := rapid.IntRange(0, len(x.views)-1).Draw(t, "view")
	errtest.Must(t, x.views[i].same())
	x.views[i].view.Release()
	x.views = slices.Delete(x.views, i, i+1)
}

func (h *heldView) same() error {
	if d := gocmp.Diff(h.all, storetest.Collect(h.view, everyClient(h.view))); d != "" {
		return fmt.Errorf("a view changed (-when taken +now):\n%s", d)
	}
	if h.view.Hash() != h.hash {
		return fmt.Errorf("the hash of a view changed")
	}
	return nil
}

func (x *machine) restore(t *rapid.T) {
	v := x.store.Snapshot()
	defer v.Release()
	var first, second bytes.Buffer
	if _, err := v.WriteTo(&first); err != nil {
		t.Fatal(err)
	}
	s, err := store.RestoreWithHasher(bytes.NewReader(first.Bytes()), v.Hasher())
	errtest.Must(t, err)
	w := s.View()
	defer w.Release()
	if _, err := w.WriteTo(&second); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(first.Bytes(), second.Bytes()) {
		t.Fatal("a restored store writes another snapshot")
	}
	*crowdOf(storetest.Table(s)), storetest.Context(s).Level = *crowdOf(storetest.Table(x.store)), storetest.Context(x.store).Level
	s.Continue(x.store)
	for _, h := range x.views {
		errtest.Must(t, h.same())
	}
	x.views = nil
	x.store = s
}

func (x *machine) setHistory(t *rapid.T) {
	seconds := rapid.SampledFrom([]int{0, 10, 600}).Draw(t, "seconds")
	x.store.SetHistory(time.Duration(seconds) * time.Second)
}

// check compares with the model after each step: all clients, and every fifth time everything that can be asked.
func (x *machine) check(t *rapid.T) {
	x.steps++
	x.compare(t, x.steps%5 == 0)
}

func (x *machine) compare(t *rapid.T, everything bool) {
	v := x.store.View()
	defer v.Release()
	compare := checkAll
	if everything {
		compare = check
	}
	errtest.Must(t, cmp.Or(compare(v, x.model), storetest.CheckMemory(x.store)))
}

func testMachine(t *testing.T, h record.Hasher) {
	rapid.Check(t, func(t *rapid.T) {
		x := newMachine(h)
		*crowdOf(storetest.Table(x.store)) = rapid.SampledFrom([]int{1, 2, *crowdOf(storetest.Table(x.store))}).Draw(t, "crowd")
		t.Repeat(map[string]func(*rapid.T){
			"apply": x.apply, "apply again": x.apply, "apply once more": x.apply, "resync": x.resync, "tick": x.tick,
			"maintain": x.maintain, "hold": x.hold, "release": x.release, "restore": x.restore, "set history": x.setHistory,
			"": x.check,
		})
		x.compare(t, true)
		for i := range x.views {
			errtest.Must(t, x.views[i].same())
		}
	})
}

func TestStoreEqualsLinearScan(t *testing.T) { testMachine(t, record.Hasher{}) }

func TestStoreEqualsLinearScanWithCollidingHashes(t *testing.T) {
	testMachine(t, record.Hasher{Values: 3})
}

// crowdOf gives the number of entries from which a table caches an address.
var crowdOf = fieldtest.Of[table.Table, int]("crowd")
