package source

import (
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// VouchFor is how long a look of an agent counts as recent.
const VouchFor = 5 * time.Second

// trust holds the facts that decide whether the cluster has all leases of an IPv4 source.
type trust struct {
	Vouched   binding.Time // VouchFor after the last proof, or 0 without a proof. Never, if a command made the resync and no agent is expected
	LostUntil binding.Time // until when leases may be valid that the server has lost, and the cluster never had
	firmUntil binding.Time // the part of LostUntil that restored data does not end
	lossFound binding.Time // during a doubt: when the resync began that has raised it
	longest   uint32       // the longest finite lease time that the source has reported, in seconds
	recalled  bool         // whether the newest resync repeated a lease that was reported while the leader vouched, or there never was one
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

// trustIndex finds the sources of a view by name. It also lists the IPv4 sources without links, to which any address may belong. It is built
// at its first use.
type trustIndex struct {
	once         sync.Once
	byName       map[string]*Source // of both families
	withoutLinks []*Source          // IPv4 sources without links that may have more leases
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
