package fsm

import (
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Succession describes the point from which a state continues after FSM.Succeed.
type Succession struct {
	Index        uint64       // index of the newest log entry in the state
	Term         uint64       // term of the newest log entry in the state
	HistorySince binding.Time // the new start of the history, and the new cluster time
}

// Succeed prepares the state to continue after its later log entries were lost, as when a cluster is restored from an old snapshot or from
// the log of a surviving node. Subscribers and feeders may have seen the lost entries, so they must notice the loss:
//
//   - Subscribers may hold base times up to now. The history restarts after now, so each subscriber gets DataMissing and reads everything
//     again (RFC 7653 8.4.1). now is the wall clock in milliseconds since 1970; the state's own clock is used if it is later. BASE_TIME has
//     whole seconds, so the history begins at the next second. Cluster time continues from there.
//   - Feeders may hold higher sequence numbers than the state. All epochs are forgotten, so each feeder learns that its epoch is unknown,
//     and starts again with a resync.
//
// If clusterID is not empty, it becomes the cluster's id. It must be a UUID in lower case; otherwise the error wraps binding.ErrInvalid.
//
// Call Succeed offline, on a state to which no more log entries will be applied. It must not run concurrently with Apply.
func (f *FSM) Succeed(now binding.Time, clusterID string) (Succession, error) {
	if clusterID != "" {
		if _, err := parseUUID(clusterID); err != nil {
			return Succession{}, fmt.Errorf("succeed: cluster id: %w", err)
		}
	}
	second := binding.Time(1000)
	since := (max(now, f.Clock())/second + 1) * second
	f.mu.Lock()
	for _, src := range f.sources {
		src.epochs, src.resync = nil, 0
	}
	if clusterID != "" {
		f.settings.ClusterID = clusterID
	}
	f.mu.Unlock()
	f.clock.Store(int64(since))
	f.maintained.Store(0)
	f.store.Load().BeginHistory(since)
	return Succession{Index: f.applied, Term: f.term, HistorySince: since}, nil
}
