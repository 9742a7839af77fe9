package fsm

import (
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Succession is the result of FSM.Succeed: the log position and the time from which a restored cluster continues.
type Succession struct {
	Index        uint64       // index of the newest log entry in the state
	Term         uint64       // term of the newest log entry in the state
	HistorySince binding.Time // the new start of the history, and the new cluster time
}

// Succeed prepares the state for further use after the newest log entries were lost. This happens when a cluster is restored from an old
// snapshot, or from the log of a surviving node. Subscribers and feeders may have seen the lost entries, so Succeed makes them notice the
// loss:
//
//   - A subscriber may have received any BASE_TIME up to the present. Succeed restarts the history after the present, so each subscriber gets
//     DataMissing and reads everything again (RFC 7653 8.4.1). BASE_TIME has whole seconds, so the history begins at the next full second.
//     Cluster time continues from that second.
//   - A feeder may have higher sequence numbers than the state. Succeed deletes all epochs, so each feeder learns that its epoch is unknown,
//     and starts again with a resync.
//
// The argument now is the present time by the wall clock, in milliseconds since 1970. If the state's cluster time is later, Succeed uses
// the cluster time instead.
//
// If clusterID is not empty, it becomes the cluster's id. clusterID must be a UUID in lower case; otherwise the error wraps
// binding.ErrInvalid.
//
// If the state's format level is below FloorLevel, Succeed raises it to FloorLevel.
//
// Call Succeed offline, on a state to which no more log entries will be applied. Succeed must not run concurrently with Apply.
func (f *FSM) Succeed(now binding.Time, clusterID string) (Succession, error) {
	if clusterID != "" {
		if _, err := parseUUID(clusterID); err != nil {
			return Succession{}, fmt.Errorf("succeed: cluster id: %w", err)
		}
	}
	if f.applied == 0 {
		return Succession{}, errors.New("succeed: the log has no entries, so there is nothing to keep: start a new cluster with empty data directories")
	}
	second := binding.Time(1000)
	since := (max(now, f.Clock())/second + 1) * second
	f.mu.Lock()
	for _, src := range f.sources {
		src.epochs = nil
	}
	if clusterID != "" {
		f.settings.ClusterID = clusterID
	}
	f.mu.Unlock()
	f.finishConversion()
	f.clock.Store(int64(since))
	f.maintained.Store(0)
	f.store.Load().BeginHistory(since)
	return Succession{Index: f.applied, Term: f.term, HistorySince: since}, nil
}
