package source

import (
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// VouchFor is how long an agent's look at its server is treated as recent.
const VouchFor = 5 * time.Second

// trust holds the data from which the store decides whether the cluster has all leases of an IPv4 source.
type trust struct {
	// Vouched is the time of the last proof plus VouchFor, or 0 if there was no proof. It is record.Never if a command made the resync and no agent is
	// expected.
	Vouched binding.Time
	// LostUntil is the end of the doubt after a loss. Until then, clients may use leases that the server has lost and that the cluster never received.
	LostUntil binding.Time
	firmUntil binding.Time // the doubt lasts at least until this time, even if the server's data is restored
	lossFound binding.Time // when the resync began that caused the present doubt
	longest   uint32       // the longest finite lease time that the source has reported, in seconds
	// recalled is true if the newest resync repeated a lease that last changed before the time Vouched. It is also true if the source has never reported a
	// lease.
	recalled bool
}

func (t *trust) endDoubt() { t.LostUntil, t.firmUntil = 0, 0 }

func (t *trust) NoteLeaseTime(valid uint32) {
	if valid != binding.Infinity {
		t.longest = max(t.longest, valid)
	}
}

// Vouch records that the agents of the listed sources are up to date.
// See store.Store.Vouch for details.
func (s *Set) Vouch(numbers []uint16) {
	for _, src := range s.All {
		switch _, listed := slices.BinarySearch(numbers, src.Number); {
		case src.Family != binding.IPv4:
		case listed && src.LastResync > 0:
			src.Trust.Vouched = s.Clock.Add(VouchFor)
		case src.Trust.Vouched != record.Never:
			src.Trust.Vouched = min(src.Trust.Vouched, s.Clock)
		}
	}
}

// trustIndex finds the sources of a view by name. It also lists the IPv4 sources without links, because any address may belong to such a source. The index
// is built at its first use.
type trustIndex struct {
	once         sync.Once
	byName       map[string]*Source // all sources, IPv4 and IPv6
	withoutLinks []*Source          // the IPv4 sources that define no links, and may have leases that the cluster does not have
	anyResynced  bool
}

func (v *View) trust() *trustIndex {
	t := &v.trusted
	t.once.Do(func() {
		t.byName = map[string]*Source{}
		for i := range v.sources {
			src := &v.sources[i]
			t.byName[src.Name] = src
			if src.Family != binding.IPv4 {
				continue
			}
			t.anyResynced = t.anyResynced || src.LastResync > 0
			if src.linkless && src.mayHaveMore() {
				t.withoutLinks = append(t.withoutLinks, src)
			}
		}
	})
	return t
}
