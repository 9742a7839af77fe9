package leader

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestRoomIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission()
		proposed, err := a.admit(t.Context(), 2*firstLimit, true)
		errtest.Must(t, err)
		results := make(chan error)
		leaving, leave := context.WithCancel(t.Context())
		for _, ctx := range []context.Context{leaving, t.Context(), t.Context()} {
			go func() {
				_, err := a.admit(ctx, firstLimit, true)
				results <- err
			}()
			synctest.Wait()
		}
		leave()
		if err := <-results; !errors.Is(err, context.Canceled) {
			t.Errorf("one who leaves the queue: %v", err)
		}
		proposed(nil)
		errtest.Must(t, <-results)
		close(a.ended)
		if err := <-results; !errors.Is(err, contract.ErrNotLeader) {
			t.Errorf("one who waits at the end of the term: %v", err)
		}
	})
}

// TestPaceKeepsNodesBusyAndClose feeds a model of a cluster without pause. An entry is one change. Each disk writes all that waits at once.
func TestPaceKeepsNodesBusyAndClose(t *testing.T) {
	for _, c := range []struct {
		leader, follower uint64 // changes that they apply in one paceInterval
		write, mostLag   time.Duration
		leastBusy        uint64 // percent
	}{
		{5000, 5000, paceInterval, 400 * time.Millisecond, 95},
		{150, 150, paceInterval, 400 * time.Millisecond, 95},
		{5000, 150, paceInterval, 400 * time.Millisecond, 95},
		{1000, 1000, 400 * time.Millisecond, longestLag, 40},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			const steps = 4000
			p, now := pace{limit: firstLimit}, position{}
			var writing, queued uint64
			for step := range steps {
				now.at += paceInterval
				if now.at%c.write == 0 {
					now.committed, now.stored = now.stored, writing
					writing = max(writing, now.byMajority+uint64(p.limit))
				}
				now.applied = min(now.applied+c.leader, now.committed)
				freed := min(c.follower, now.applied-now.byMajority)
				now.byMajority += freed
				p.observe(now, load{freed: int(freed), waits: true})
				if step > steps/10 {
					queued = max(queued, now.committed-now.byMajority)
				}
			}
			lag, busy := time.Duration(queued/c.follower)*paceInterval, 100*now.byMajority/(steps*c.follower)
			if lag > c.mostLag || busy < c.leastBusy {
				t.Errorf("a read waits up to %v, and the follower works %d %% of the time", lag, busy)
			}
		})
	}
}

func TestAppliedByMajority(t *testing.T) {
	const own, dead, frozen = 50, -1, -2
	for _, c := range []struct {
		others []int
		want   uint64
	}{
		{nil, own}, {[]int{10, 40}, 40}, {[]int{60, 70}, own}, {[]int{10, 20, 30, 40}, 30},
		{[]int{frozen, 40}, 40}, {[]int{dead, 10}, 10}, {[]int{dead, dead}, own},
	} {
		synctest.Test(t, func(t *testing.T) {
			members, applied := []contract.Member{{ID: "leader", Voter: true}, {ID: "non-voter"}}, map[string]int{"non-voter": own}
			for i, index := range c.others {
				members = append(members, contract.Member{ID: fmt.Sprint(i), Voter: true})
				applied[fmt.Sprint(i)] = index
			}
			p := newVoterProgress(func(ctx context.Context, m contract.Member) (contract.Description, error) {
				if applied[m.ID] == frozen {
					<-ctx.Done()
				}
				if applied[m.ID] < 0 {
					return contract.Description{}, errors.New("no answer")
				}
				return contract.Description{AppliedIndex: uint64(applied[m.ID])}, nil
			})
			defer p.asking.Wait()
			p.ask(t.Context(), members, "leader")
			synctest.Wait()
			if got := p.appliedByMajority(members, own); got != c.want {
				t.Errorf("with others at %v: %d, want %d", c.others, got, c.want)
			}
		})
	}
}
