package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// The payload of a forget entry is the source's name and the agent's name, each after its length, and one octet of flags. The flag
// forgetMissing limits the entry to missing leases, and the others end none. At most one is set.
const (
	forgetMissing     = 1
	forgetKeep        = 2
	forgetMaintenance = 4
)

// AppendForget appends a log entry that ends bindings of a source at an operator's request. The store.Forget value selects the bindings. The error wraps
// binding.ErrInvalid.
func AppendForget(dst []byte, source string, what store.Forget) ([]byte, error) {
	if source == "" || len(source) > MaxSource || len(what.Agent) > MaxSource {
		return dst, fmt.Errorf("%w: names of %d and %d octets, want 1 to %d", binding.ErrInvalid, len(source), len(what.Agent), MaxSource)
	}
	flags := byte(0)
	switch {
	case what.Missing && (what.Keep || what.Maintenance):
		return dst, fmt.Errorf("%w: to keep the leases, name an agent and nothing else", binding.ErrInvalid)
	case what.Maintenance:
		flags = forgetMaintenance
	case what.Keep:
		flags = forgetKeep
	case what.Missing:
		flags = forgetMissing
	}
	return append(appendText(appendText(appendEntryHeader(dst, TypeForget), source), what.Agent), flags), nil
}

func (f *FSM) applyForget(e opened, r *Result) error {
	c := newCursor(e.payload)
	name := string(c.octets(MaxSource, "source name"))
	what := store.Forget{Agent: string(c.octets(MaxSource, "agent"))}
	flags := c.octet("flags")
	what.Keep, what.Maintenance = flags == forgetKeep, flags == forgetMaintenance
	if flags&^forgetMissing != 0 && !what.Keep && !what.Maintenance {
		c.fail("flags")
	}
	if err := c.err(); err != nil {
		return err
	}
	what.Missing = flags == forgetMissing
	s := f.store.Load()
	s.Forget(r.Index, r.Clock, name, what)
	v := s.View()
	defer v.Release()
	f.mu.Lock()
	switch src := f.sources[name]; { // an agent that still runs gets UnknownEpoch, and starts a new session
	case what == (store.Forget{}):
		delete(f.sources, name)
	case src == nil || f.Level() < proofLevel || what.Maintenance:
	case what.Agent != "" && f.Level() >= pairLevel:
		// Delete the epochs of this agent, and the epochs whose agent is unknown. If the agent still runs, this forces it to begin a new session with a
		// resync. Without a resync, the agent would go on reporting that the cluster has all its leases, although the cluster has just forgotten them.
		src.epochs = slices.DeleteFunc(src.epochs, func(e epoch) bool { return cmp.Or(v.AgentOfSession(name, e.epoch), what.Agent) == what.Agent })
	case what.Agent != "" || what.Keep:
		src.epochs = nil
	}
	f.mu.Unlock()
	f.maintained.Store(0)
	return nil
}
