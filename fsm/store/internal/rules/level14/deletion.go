package level14

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// A lease that one server has deleted depends on its partner alone: if that one loses its data, the lease ends. This file remembers such
// deletions, so that an operator can be told. They are not replicated, and no rule reads them.

const (
	maxDeletions     = 4096 // further deletions are not counted
	deletionsPerTick = 16   // how many a tick checks
)

// deletion says which server has deleted its copy of a lease that another server still has, and when.
type deletion struct {
	source uint16
	agent  string
	at     binding.Time
}

func (r *Rules) noteDeletion(e *record.Entry, deleter *source.Agent) {
	if len(r.deletions) < maxDeletions {
		r.deletions[e.Address()] = deletion{e.Source, deleter.Agent, r.Clock}
	}
}

// findDeleted returns the lease of a remembered deletion. If the lease has ended, or the server has it again, it forgets the deletion.
func (r *Rules) findDeleted(a record.Address) (e record.Entry, found bool) {
	stored, found := r.Table.FindAddress(&a)
	if e = stored.Entry; found && !e.Ended() {
		if deleter := r.Sources.At(e.Source).Agent(r.deletions[a].agent); deleter != nil && !r.hasClaim(deleter, &e) {
			return e, true
		}
	}
	delete(r.deletions, a)
	return e, false
}

// Tidy checks a few of the remembered deletions. It forgets a deletion if the lease has ended, or if the deleting server has the lease again.
func (r *Rules) Tidy(int) (more bool) {
	left := deletionsPerTick
	for a := range r.deletions { // the order is random, so each gets its turn
		if left--; left < 0 {
			break
		}
		r.findDeleted(a)
	}
	return false
}

// CountDeletions returns how many leases each agent's server has deleted, although another server of the source still has them. It leaves out
// releases that may still be on their way to that server.
func (r *Rules) CountDeletions(src *source.Source) map[string]int {
	counts := map[string]int{}
	for a, d := range r.deletions {
		if d.source != src.Number {
			continue
		}
		if e, found := r.findDeleted(a); found {
			if owner := r.Sources.RunningAgent(e.Source, e.Generation); owner != nil && owner.Complete > d.at+source.OnTheWay {
				counts[d.agent]++
			}
		}
	}
	return counts
}
