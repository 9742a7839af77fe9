package histories

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestOrderOfReportsDoesNotMatter lets both agents be late. Which of them reaches the cluster first is chance, so it must not decide the lease.
func TestOrderOfReportsDoesNotMatter(t *testing.T) {
	slowtest.Skip(t)
	for _, g := range chosenGroups(t) {
		t.Run(g.name, func(t *testing.T) {
			all := seeds(randtest.Seed(t), slowtest.Size[uint64](14, 700))
			for _, m := range chosenMixes(t) {
				checkOrders(t, g, m, all)
			}
		})
	}
}

func checkOrders(t *testing.T, g group, m mix, seeds []uint64) {
	var played, differOld, differNew int
	for _, seed := range seeds {
		k := g.kindOf(seed)
		if k.layout == single {
			continue
		}
		played++
		atOld, atNew := playInOrders(t, draw(seed, k, g.stepsOf(m)), seed)
		if leasesDiffer(atOld) {
			differOld++
		}
		if leasesDiffer(atNew) {
			differNew++
			t.Errorf("%s (%v): level %d ends with %q", flagsOf(g, m, seed), k, newLevel, atNew)
		}
	}
	t.Logf("%s: the lease differs in %d/%d of %d histories, at level %d/%d", m.name, differOld, differNew, played, oldLevel, newLevel)
}

// playInOrders returns the last answers of the old and of the new level, for each order.
func playInOrders(t *testing.T, h history, seed uint64) (atOld, atNew []answer) {
	random := rand.New(rand.NewPCG(seed, 1))
	orders := []struct {
		name string
		next func() int
	}{
		{"a first", func() int { return 0 }},
		{"b first", func() int { return 1 }},
		{"mixed", func() int { return random.IntN(2) }},
		{"mixed again", func() int { return random.IntN(2) }},
	}
	for _, order := range orders {
		events := deliverLate(h.log[:h.mended], order.next) // the last renewal would hide a difference
		v := play(h.kind, events, noRestart, transcriptFor(t, h.kind, order.name))
		atOld = append(atOld, v.old.answer)
		atNew = append(atNew, v.new.answer)
	}
	return atOld, atNew
}

func leasesDiffer(answers []answer) bool {
	first := answers[0]
	return slices.ContainsFunc(answers, func(a answer) bool { return a.client != first.client || a.port != first.port })
}
