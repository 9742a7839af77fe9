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

// readinessLogPause is the minimum time between two log messages about readiness, and also before the first message. It keeps an agent whose
// readiness changes often from filling the log.
const readinessLogPause = time.Second

// runningAgents holds the current agent of each source. An entry is nil while the source has no agent.
type runningAgents struct {
	mu      sync.Mutex
	agents  []*feed.Agent
	ended   []error       // for each source, the error with which its last agent ended
	changed chan struct{} // capacity 1: signalled when the agents or their readiness may have changed
}

// NewRunning returns an empty set of agents for the given number of sources.
func NewRunning(sources int) *runningAgents {
	return &runningAgents{agents: make([]*feed.Agent, sources), ended: make([]error, sources), changed: make(chan struct{}, 1)}
}

func (r *runningAgents) signalChange() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Run runs a as the agent of source i, and signals every change of its readiness meanwhile.
func (r *runningAgents) Run(ctx context.Context, i int, a *feed.Agent) error {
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

// notRunningReason returns the "not ready" reason for source i while that source has no agent. If the last agent ended because of a wrong
// address family, the reason is that error. Otherwise the reason is a general text.
func (r *runningAgents) notRunningReason(i int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(r.ended[i], feed.ErrOtherFamily) {
		return r.ended[i].Error()
	}
	return "the agent does not run"
}

func (r *runningAgents) watch(ctx context.Context, a *feed.Agent) {
	for {
		changed := a.ReadinessChanged()
		r.signalChange() // covers the changes before this call of ReadinessChanged
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (r *runningAgents) set(i int, a *feed.Agent) {
	r.mu.Lock()
	r.agents[i] = a
	r.mu.Unlock()
	r.signalChange()
}

// list returns the current agents, in the order of their sources.
func (r *runningAgents) list() []*feed.Agent {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.agents)
}

// notReadyReasons returns why the agents are not ready, each reason with the name of its source. It returns nil if all are ready.
func (f *FeederProcess) notReadyReasons() (out []string) {
	for i, a := range f.Running.list() {
		name := f.Sources[i].Name
		if a == nil {
			out = append(out, name+": "+f.Running.notRunningReason(i))
			continue
		}
		for _, r := range a.Reasons() {
			out = append(out, name+": "+r)
		}
	}
	return out
}

// shortenReasons joins the "not ready" reasons into one short line for the log. If it shortens a reason, it adds two commands that show the full
// text. Both are needed: systemctl works even if the agent has no session with the cluster, and `leasehold sources` works without systemd.
func shortenReasons(reasons []string) string {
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
	logged, changed, quiet := []string{"not told yet"}, (chan struct{})(nil), time.After(readinessLogPause) // no agent is ready at the start, so do not log that
	// Agents signal no change when only the error of their attempts to reach the cluster changes: that would fill the log. The status line
	// is overwritten, so it follows the newest error.
	refresh := time.NewTicker(readinessLogPause)
	defer refresh.Stop()
	var shown []string // the reasons now in the status line; nil if the agents are ready, or nothing was shown yet
	for {
		select {
		case <-refresh.C:
			if reasons := f.notReadyReasons(); len(reasons) > 0 && !slices.Equal(reasons, shown) {
				shown = reasons
				f.Supervisor.Status(reasons)
			}
		case <-quiet:
			changed, quiet = f.Running.changed, nil
		case <-changed:
			reasons := f.notReadyReasons()
			if !slices.Equal(reasons, shown) || !slices.Equal(reasons, logged) {
				shown = reasons
				f.Supervisor.Status(reasons)
			}
			if !slices.Equal(reasons, logged) {
				logged = reasons
				if len(reasons) == 0 {
					f.Log.Info("the cluster has all leases of the sources", "ready", true)
				} else {
					f.Log.Info("the cluster may not have all leases of the sources", "ready", false, "reasons", shortenReasons(reasons))
				}
				changed, quiet = nil, time.After(readinessLogPause)
			}
		case <-alive:
			f.Supervisor.Alive()
		case <-ctx.Done():
			return
		}
	}
}
