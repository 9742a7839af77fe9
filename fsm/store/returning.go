package store

import (
	"bytes"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Kea keeps a released or expired lease for its client, by default for an hour, but deletes its relay data. When the client comes back, Kea
// reports the lease without relays until the next renewal, and no query by relay-id or remote-id would find it. So from format level 7 on a lease
// that is reported without relays keeps those that it had.

// keepRelaysFor is how long the end of a relayed lease is kept at least, for its client's return: twice Kea's default hold-reclaimed-time.
const keepRelaysFor = binding.Time(2 * time.Hour / time.Millisecond)

// keptForRelays reports whether an end is still stored only because of its relay chain. Such an end blocks no other lease.
func (s *Store) keptForRelays(e *entry) bool {
	return e.kept && max(markTime(e.mark)+s.history, e.until) <= s.clock
}

// keepsRelays reports whether the reported lease e, which belongs on the link home, inherits the relay chain of old. old is the stored
// entry of the same address and client, on the link where. IAID and link must be the same.
func (s *Store) keepsRelays(duid []byte, e *entry, home binding.LinkID, old *entry, where binding.LinkID) bool {
	if len(e.chain) > 0 || len(old.chain) == 0 || s.level < boundedLevel || !sameIA(e, old) {
		return false
	}
	sameName := bytes.Equal(e.name, old.name)
	sameLink := home == where || sameName && len(e.name) > 0 && e.source == old.source ||
		!s.links.Configured(home) && (sameName || len(e.name) == 0) // a link that is made up from the lease alone does not show where the client is
	return sameLink && !s.hasMoved(duid, e, old.chain)
}

// hasMoved reports whether the client got another lease in the same transaction as e, through other relays than chain. Answers then use
// those relays for e, as for every lease without relay data.
func (s *Store) hasMoved(duid []byte, e *entry, chain []byte) (moved bool) {
	s.eachRecord(duid, s.hash.of(duid), order{}, func(p *path) bool {
		r := p.record()
		for x := range r.all {
			moved = moved || x.state() == binding.Active && x.stamp() == e.stamp && e.stamp != 0 && x[2] != 0 && !bytes.Equal(r.text(x[2]), chain)
		}
		return !moved
	})
	return moved
}

// returnsAtOnce reports whether the lease e may have been granted right after the reported end old. Servers write whole seconds, so the
// lease may seem older than the end. Within a session the order of reports decides; this rule is for an agent that restarted in between. From
// format level 10 on it is also for the other server of a pair, whose agent may be the only one that reports the lease. If that report is
// only late, the same agent reports the end, too.
func (s *Store) returnsAtOnce(src *source, old, e *entry) bool {
	if s.level < boundedLevel || !old.ended() || old.own || old.source != e.source || int32(e.stamp-old.stamp) < 0 || e.lt <= old.lt-1000-halfSecond {
		return false
	}
	return s.proves || src.speaker == nil || !slices.ContainsFunc(src.statements, func(x statement) bool {
		return sessionOf(x.Epoch) == old.ender() && x.foreign(src.speaker.Agent)
	})
}

// upsertWith is upsert for a lease that keeps its relay chain. The chain may decide its link.
func (s *Store) upsertWith(src *source, b *binding.Binding, chain []byte) outcome {
	kept := *b
	kept.Chain = bytes.Clone(chain)
	return s.upsert(src, &kept, hint{})
}
