package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
)

// feederQuiet is how long nothing is told of the agents' readiness at the start, and after something was: one that comes and goes does not fill the
// log.
const feederQuiet = time.Second

// running holds the agents of a process: of each source the one that runs, nil while none does.
type running struct {
	mu      sync.Mutex
	agents  []*feed.Agent
	ended   []error       // why each ended last
	changed chan struct{} // capacity 1: signalled when agents or what they say of their readiness may have changed
}

// NewRunning makes the readiness of several agents together.
func NewRunning(sources int) *running {
	return &running{agents: make([]*feed.Agent, sources), ended: make([]error, sources), changed: make(chan struct{}, 1)}
}

func (r *running) tell() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Run runs an agent as that of a source, and tells of every change of its readiness meanwhile.
func (r *running) Run(ctx context.Context, i int, a *feed.Agent) error {
	r.set(i, a)
	defer r.set(i, nil)
	watching, end := context.WithCancel(ctx)
	var watched sync.WaitGroup
	watched.Go(func() { r.watch(watching, a) })
	defer watched.Wait()
	defer end()
	err := a.Run(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended[i] = err
	return err
}

// why says that the agent of a source does not run, and why, if that is the address family of its files.
func (r *running) why(i int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(r.ended[i], feed.ErrOtherFamily) {
		return r.ended[i].Error()
	}
	return "the agent does not run"
}

func (r *running) watch(ctx context.Context, a *feed.Agent) {
	for {
		changed := a.ReadinessChanged()
		r.tell() // what has changed until now
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (r *running) set(i int, a *feed.Agent) {
	r.mu.Lock()
	r.agents[i] = a
	r.mu.Unlock()
	r.tell()
}

// list is the agents now, in the order of their sources.
func (r *running) list() []*feed.Agent {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.agents)
}

// reasons is why the agents are not ready, each with the name of its source; none when all are.
func (f *FeederProcess) reasons() (out []string) {
	for i, a := range f.Running.list() {
		name := f.Sources[i].Name
		if a == nil {
			out = append(out, name+": "+f.Running.why(i))
			continue
		}
		for _, r := range a.Reasons() {
			out = append(out, name+": "+r)
		}
	}
	return out
}

// inShort is why the agents are not ready, for a line of the log, and where the rest is: systemd shows it for an agent without a session too, and the
// cluster where there is no systemd.
func inShort(reasons []string) string {
	const most = 100 // characters of a reason
	short, cut := make([]string, len(reasons)), false
	for i, r := range reasons {
		short[i], _, _ = strings.Cut(r, " (")
		if runes := []rune(short[i]); len(runes) > most {
			short[i] = string(runes[:most]) + "…"
		}
		cut = cut || short[i] != r
	}
	out := strings.Join(short, "; ")
	if cut {
		out += " (in full: `systemctl status leasehold-feed`, `leasehold sources`)"
	}
	return out
}

// WatchReadiness shows the agents' readiness in `systemctl status` and in the log as it changes, until ctx ends.
func (f *FeederProcess) WatchReadiness(ctx context.Context) {
	var alive <-chan time.Time
	if every := f.Supervisor.Watchdog(); every > 0 {
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		alive = ticker.C
	}
	told, changed, quiet := []string{"not told yet"}, (chan struct{})(nil), time.After(feederQuiet) // that nothing is fed at first is no news
	// Agents signal no change when only the error of their attempts to reach the cluster changes: that would fill the log. The status line
	// is overwritten, so it follows the newest error.
	refresh := time.NewTicker(feederQuiet)
	defer refresh.Stop()
	var shown []string // in the status line; nil: ready, or nothing yet
	for {
		select {
		case <-refresh.C:
			if reasons := f.reasons(); len(reasons) > 0 && !slices.Equal(reasons, shown) {
				shown = reasons
				f.Supervisor.Status(reasons)
			}
		case <-quiet:
			changed, quiet = f.Running.changed, nil
		case <-changed:
			reasons := f.reasons()
			if !slices.Equal(reasons, shown) || !slices.Equal(reasons, told) {
				shown = reasons
				f.Supervisor.Status(reasons)
			}
			if !slices.Equal(reasons, told) {
				told = reasons
				if len(reasons) == 0 {
					f.Log.Info("the cluster has all leases of the sources", "ready", true)
				} else {
					f.Log.Info("the cluster may not have all leases of the sources", "ready", false, "reasons", inShort(reasons))
				}
				changed, quiet = nil, time.After(feederQuiet)
			}
		case <-alive:
			f.Supervisor.Alive()
		case <-ctx.Done():
			return
		}
	}
}
