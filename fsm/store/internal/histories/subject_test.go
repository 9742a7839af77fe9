package histories

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// The format levels that are compared.
const (
	oldLevel uint32 = 14
	newLevel uint32 = 15
)

// subject is a store under test. Only this file calls the store.
type subject struct {
	kind
	level uint32
	store *store.Store
	index uint64
	looks *proof.Set
}

// answer is what a store tells relays about the address under test.
type answer struct {
	client, port int // each is 0 if the answer has none

	// The following fields are used only for DHCPv4.
	isSilent  bool // a query for the address gets no answer: neither a lease nor "no lease"
	doubtsAll bool // the store calls no address free, not even one that never had a lease
}

func newSubject(k kind, level uint32) *subject {
	s := &subject{kind: k, level: level, store: store.New(), index: 1, looks: freshLooks(k)}
	s.store.SetLevel(level)
	if level >= newLevel {
		s.store.BeginWatches(s.index, began)
	}
	return s
}

// freshLooks returns a set of proofs in which every agent has just checked its server. The judge passes this set to its queries, so that any doubt in an
// answer comes from the store's state, and not from an absent agent. The type "presence" tracks which agents are absent.
func freshLooks(k kind) *proof.Set {
	set := &proof.Set{Looks: map[string][]proof.Look{}}
	for server := range k.serverCount() {
		look := proof.Look{Agent: agentName(server), Fresh: true, Partner: proof.Updated}
		if k.layout == database {
			look.Partner, look.Database = proof.Shared, databaseID
		}
		source, _ := k.sourceOf(server)
		set.Looks[source] = append(set.Looks[source], look)
	}
	return set
}

func (s *subject) apply(c *call, now binding.Time) {
	s.index++
	source, _ := s.sourceOf(c.server)
	switch c.verb {
	case applyChange:
		change := c.change
		change.Binding.LastTransaction = min(change.Binding.LastTransaction, now) // real agents send ages, which are never negative
		s.store.Apply(store.Batch{Index: s.index, Clock: now, Source: source, Epoch: c.epoch, Changes: []binding.Change{change}})
	case beginResync:
		s.store.BeginStatement(s.index, now, source, c.begin)
	case endResync:
		s.store.EndStatement(s.index, now, source, c.epoch, c.end)
	case recordLook:
		s.store.Complete(s.index, now, []proof.Record{c.look})
	case tick:
		s.store.Maintain(s.index, now, 1024)
	case beginMaintenance:
		s.store.Forget(s.index, now, source, store.Forget{Agent: agentName(c.server), Maintenance: true, Keep: true})
	}
}

func (s *subject) answer() answer {
	v := s.store.View()
	defer v.Release()
	a := s.findLease(v)
	if s.family == ipv4 {
		a.doubtsAll = s.doubts(v, unusedHost)
		if a.client == 0 && s.doubts(v, judgedHost) {
			a.isSilent = true
		}
	}
	return a
}

func (s *subject) findLease(v *store.View) answer {
	var a answer
	var c binding.Client
	q := s.family.query(judgedHost)
	for cursor := v.Select(q); cursor.Next(&c); {
		for i := range c.Entries {
			e := &c.Entries[i]
			if e.State != binding.Active || e.Prefix != q.Key.Prefix {
				continue
			}
			expiry := max(e.LastTransaction+binding.Time(e.Valid)*second, e.OtherExpiry)
			if s.family == ipv4 && expiry <= v.Clock() { // the lease is overdue, so DHCPv4 gives no answer
				a.isSilent = true
			} else {
				a.client, a.port = lastOctet(c.DUID), s.family.portOf(c.DUID, e)
			}
		}
	}
	return a
}

func (s *subject) doubts(v *store.View, host byte) bool {
	vacancy, _ := v.JudgeAddress(s.looks, s.family.prefix(host).Addr(), 0, v.Clock())
	return vacancy == binding.InDoubt
}

// denies reports whether a DHCPv4 query for the client gets "no lease". Do not call it for the client that has the stored lease.
func (s *subject) denies(client int) bool {
	v := s.store.View()
	defer v.Release()
	matches := func(duid []byte, _ *binding.Entry) bool { return lastOctet(duid) == client }
	return !v.JudgeClients(s.looks, proof.Key{Kind: proof.HardwareAddress}, matches, v.Clock()).Is
}

// warns reports whether the store warns operators that the address under test may have two clients.
func (s *subject) warns() bool {
	address := s.family.prefix(judgedHost).Addr()
	for _, c := range s.store.Conflicts().Rows {
		if c.Kind == binding.ClientKind && c.Key.Prefix.Addr() == address {
			return true
		}
	}
	v := s.store.View()
	defer v.Release()
	for source := range s.looks.Looks {
		if status, _ := v.Completeness(source); slices.Contains(status.Displaced, address) {
			return true
		}
	}
	return false
}

func (s *subject) snapshot() ([]byte, error) {
	v := s.store.Snapshot()
	defer v.Release()
	var b bytes.Buffer
	if _, err := v.WriteTo(&b); err != nil {
		return nil, fmt.Errorf("write a snapshot: %w", err)
	}
	return b.Bytes(), nil
}

// restarted returns a second subject, whose store is restored from a snapshot of the store of s.
func (s *subject) restarted() (*subject, error) {
	snapshot, err := s.snapshot()
	if err != nil {
		return nil, err
	}
	twin := *s
	if twin.store, err = store.Restore(bytes.NewReader(snapshot)); err != nil {
		return nil, fmt.Errorf("restore a snapshot: %w", err)
	}
	twin.store.SetLevel(s.level)
	// Turn off the twin's shortcut for renewals. Comparing the two stores then also checks that the shortcut gives the same results as the full rules.
	storetest.Rules(twin.store).Derived.HasNoShortcut = true
	return &twin, nil
}

// compareSnapshots returns an error unless both subjects write the same snapshot.
func (s *subject) compareSnapshots(twin *subject) error {
	want, err := s.snapshot()
	if err != nil {
		return err
	}
	got, err := twin.snapshot()
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("the restored store writes another snapshot: %d octets, and the original %d", len(got), len(want))
	}
	return nil
}
