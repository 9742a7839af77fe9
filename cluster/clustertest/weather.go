package clustertest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Any matches every node when it is used as Rule.From or Rule.To.
const Any = -1

// Rule selects messages to delay or drop. Each matching message is delayed by a random time up to Delay, so messages of different
// calls can be reordered. It is then dropped with the probability Drop. Messages are never duplicated, because TCP does not
// duplicate them.
type Rule struct {
	From, To int           // indexes of the sending and the receiving node, or Any
	Kinds    []Kind        // the kinds of messages to match; empty matches all
	Replies  bool          // match replies instead of requests
	Drop     float64       // the probability that a message is dropped, from 0 to 1
	Delay    time.Duration // the maximum delay
}

// String describes the rule on one line, for a test's log.
func (r Rule) String() string {
	node := func(i int) string {
		if i == Any {
			return "any"
		}
		return fmt.Sprint(i)
	}
	what := "requests"
	if r.Replies {
		what = "replies"
	}
	return fmt.Sprintf("%v %s %s>%s drop %.0f%% delay %v", r.Kinds, what, node(r.From), node(r.To), 100*r.Drop, r.Delay)
}

func (r *Rule) matches(m Message) bool {
	return (r.From == Any || r.From == m.From) && (r.To == Any || r.To == m.To) && r.Replies == m.Reply &&
		(len(r.Kinds) == 0 || slices.Contains(r.Kinds, m.Kind))
}

// Weather simulates an unreliable network: it delays and drops messages between nodes according to the rules. It replaces any hook
// set by Intercept. For each message, the first matching rule applies. The random delays and drops depend on seed, and on the order
// in which the messages arrive.
func (c *Cluster) Weather(seed uint64, rules ...Rule) {
	w := &weather{rules: rules, rng: rand.New(rand.NewPCG(seed, 0))}
	c.Intercept(w.pass)
}

type weather struct {
	rules []Rule

	mu  sync.Mutex
	rng *rand.Rand
}

func (w *weather) pass(m Message) error {
	for i := range w.rules {
		r := &w.rules[i]
		if !r.matches(m) {
			continue
		}
		w.mu.Lock()
		drop, late := w.rng.Float64() < r.Drop, time.Duration(w.rng.Float64()*float64(r.Delay))
		w.mu.Unlock()
		if late > 0 {
			<-time.After(late)
		}
		if drop {
			return fmt.Errorf("%s from node %d to node %d: %w", m.Kind, m.From, m.To, ErrDropped)
		}
		return nil
	}
	return nil
}
