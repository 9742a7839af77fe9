package replay

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// newMachine returns a state machine, and a function to call with the index of each applied entry. That function adds what the machine's readers see to the two
// digests. After a restore, call the function with the index 0: it then adds nothing, and skips the restored events and changes.
func newMachine(c fsm.Config, readers, local *digest) (*fsm.FSM, func(index uint64)) {
	c.Events = leaseevent.New(64 << 20)
	r := &reader{f: fsm.New(c), events: c.Events, shared: readers, local: local}
	return r.f, r.read
}

type reader struct {
	f             *fsm.FSM
	events        *leaseevent.Log
	shared, local *digest
	event         leaseevent.Position // the newest that was read
	change        uint64              // the newest that was read
}

func (r *reader) read(index uint64) {
	v := r.f.View()
	defer v.Release()
	defer func() { r.event, r.change = r.events.All.Newest(), v.Change() }()
	if index == 0 || r.f.Level() == 1 { // no node answers queries at level 1, where each log begins
		return
	}
	for events, _ := r.events.All.After(r.event); len(events) > 0; events, _ = r.events.All.After(events[len(events)-1].Position) {
		for _, e := range events {
			r.shared.event(e)
		}
	}
	if index%10 == 0 { // After decodes the older events again
		r.events.Restart(v.Clock(), index)
	}
	marks, _ := r.f.Feed().After(r.change, make([]binding.Mark, 0, 64))
	for _, m := range marks {
		r.shared.add(m.Change, m.Place)
	}
	r.shared.add(v.Change(), v.HistorySince(), v.Reselected(), v.Grace())
	if index%40 == 0 || index%5 == 0 && v.Links().Len()+int(v.Len()) < 200 { // a large state takes long to read
		r.shared.leases(v, binding.IPv6)
		r.shared.leases(v, binding.IPv4)
		for e := range v.AsEvents {
			r.shared.event(e)
		}
		r.shared.sources(v)
		r.shared.negativeAnswers(v)
		r.local.disagreements(r.f)
	}
}

func (d *digest) event(e leaseevent.Event) {
	d.add(e.Clock, e.Index, e.Number, e.Kind, e.Reason, e.Source, e.Prefix, e.Delegated, e.Link)
	d.add(e.Time, e.Valid, e.Seen, e.Until, e.DUID, e.Chain, e.Options, e.LeftOut)
}

func (d *digest) leases(v *store.View, family binding.Family) {
	var c binding.Client
	for all := v.Select(binding.Query{Family: family, Ended: true}); all.Next(&c); {
		d.add(c.Link, c.DUID, v.SelectLinks(nil, v.Representative(c.Link)))
		for _, e := range c.Entries {
			d.add(e.Kind, e.State, e.Prefix, e.IAID, e.Preferred, e.Valid, e.LastTransaction, e.Changed, e.Change)
			d.add(e.Source, e.Chain, e.Options, e.GraceUntil, e.Extended, e.OtherExpiry)
		}
	}
	for _, by := range []binding.By{binding.ByRelayID, binding.ByRemoteID} {
		for found := v.Select(binding.Query{Family: family, By: by, Value: []byte("line0")}); found.Next(&c); {
			d.add(by, c.Link, c.DUID)
		}
	}
}

func (d *digest) sources(v *store.View) {
	overdue := v.Overdue(v.Clock(), v.Clock().Add(-time.Minute), func(string) binding.Time { return 0 })
	for _, s := range v.Sources() {
		d.add(s.Name, s.Number, s.Bindings, s.Resyncing, s.Sweeping, s.LastResync, s.Family, s.LostUntil)
		const firstEpoch = 0x1fffe
		d.add(v.Agents(s.Name), overdue[s.Name], v.HasBegun(s.Name, firstEpoch), v.Stating(s.Name, firstEpoch, time.Minute))
		c, ok := v.Completeness(s.Name)
		d.add(ok, c.Expected, c.Pushed, c.Listed, c.Complete, c.Seen, c.Waits, c.Alone)
		d.add(c.Overdue, c.OverdueElsewhere, c.OverdueUntil, c.LostAt, c.Contested)
		for _, a := range c.Agents {
			d.add(a.Agent, a.Complete, a.Partner, a.Polls, a.Runs, a.LeftOut, a.Database, a.Contact)
			d.add(a.Host, a.MayBeRenamed, a.Maintenance, a.Untracked, a.NeedsResync, a.Stale)
		}
		for _, o := range v.PoolOverlaps()[s.Name] {
			d.add(o.Source, o.Pool)
		}
	}
}

func (d *digest) negativeAnswers(v *store.View) {
	set, now := &proof.Set{Looks: map[string][]proof.Look{}}, v.Clock()
	for _, s := range v.Sources() {
		c, _ := v.Completeness(s.Name)
		for i, a := range c.Agents {
			fresh := (int(v.Index())+i)%7 != 0
			look := proof.Look{Agent: a.Agent, Fresh: fresh, Partner: a.Partner, Database: a.Database, LeftOut: a.LeftOut}
			set.Looks[s.Name] = append(set.Looks[s.Name], look)
		}
	}
	for n := range byte(12) {
		a := netip.AddrFrom4([4]byte{10, n % 3, 0, n + 1})
		vacancy, doubt := v.JudgeAddress(set, a, uint16(min(int(n/10), len(v.Sources()))), now)
		d.add(vacancy, doubt.Is, doubt.Source, v.HasSeveralSources(a), v.MayLease("north", a))
		doubt = v.JudgeClients(set, proof.Key{}, func(duid []byte, _ *binding.Entry) bool { return duid[len(duid)-1] == n }, now)
		d.add(doubt.Is, doubt.Source)
	}
}

func (d *digest) disagreements(f *fsm.FSM) {
	all := f.Conflicts()
	d.add(all.Dropped, all.Total[binding.ClientKind], all.Total[binding.LifetimeKind], all.Total[binding.EndedKind])
	for _, c := range all.Rows {
		d.add(c.Key.Prefix, c.Kind, c.First, c.Last, c.Tie)
		for _, side := range []binding.Claim{c.Lost, c.Won} {
			d.add(side.Source, side.Agent, side.DUID, side.IAID, side.Valid, side.LastTransaction, side.State)
		}
	}
	for _, s := range f.Sources() {
		d.add(f.Passed(s.Name).Sources, f.Passed(s.Name).Agents)
		for _, c := range f.Comparisons(s.Name) {
			d.add(c.Agent, c.Missing, c.Until)
			for _, o := range c.Others {
				d.add(o.Agent, o.Bindings)
			}
		}
	}
}
