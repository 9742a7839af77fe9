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

// TestOrderOfReportsDoesNotMatter delays the reports of both agents, and then delivers them in several orders. In real life the order is a matter of
// chance, so every order must result in the same lease.
//
// In about two of a thousand histories, the lease does depend on the order. testdata/known-orders.txt lists these histories for the fixed seeds. Use the
// flag -first to play other seeds.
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

// playInOrders plays the history h with four different orders of the delayed reports. It returns the last answer for each order, at the old and at the new
// level.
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
		events := deliverLate(h.log[:h.mended], order.next) // leave out the final renewal, which would hide a difference between the orders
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
