package histories

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestOrderOfReportsDoesNotMatter lets both agents be late. Which of them reaches the cluster first is chance, so it must not decide the lease.
// About two histories in a thousand still depend on it. testdata/known-orders.txt has those of the fixed seeds; -first plays others.
func TestOrderOfReportsDoesNotMatter(t *testing.T) {
	slowtest.Skip(t)
	known, err := os.ReadFile("testdata/known-orders.txt")
	errtest.Must(t, err)
	for _, g := range chosenGroups(t) {
		t.Run(g.name, func(t *testing.T) {
			for _, m := range chosenMixes(t) {
				first := uint64(100_000)
				if g.name == basicGroup && m.isCalm {
					first = randtest.Seed(t)
				}
				checkOrders(t, g, m, seeds(first, slowtest.Size[uint64](50, 500)), strings.Split(string(known), "\n"))
			}
		})
	}
}

func checkOrders(t *testing.T, g group, m mix, seeds []uint64, known []string) {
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
		}
		if isKnown := slices.Contains(known, flagsOf(g, m, seed)); leasesDiffer(atNew) != isKnown {
			t.Errorf("%s (%v, known: %v): level %d ends with %q", flagsOf(g, m, seed), k, isKnown, newLevel, atNew)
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
