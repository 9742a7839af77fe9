package feed

import (
	"sync"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Totals has the counters of an Agent.
type Totals struct {
	Leases  uint64 // acknowledged leases, in the current epoch
	Ends    uint64 // acknowledged ends of leases, in the current epoch
	Links   uint64 // acknowledged definitions and removals of links, in the current epoch
	Resyncs uint64 // resyncs whose end the cluster has acknowledged, since Run began
	Refused uint64 // changes that could not be sent, or that the cluster refused

	Batches  uint64 // batches sent, including retransmissions
	Octets   uint64 // octets of the batches sent
	Sessions uint64 // sessions that a node has accepted
	Epochs   uint64 // starts of the source: the first one, and each restart with a new epoch
	Rewinds  uint64 // times that a node asked the agent to send batches again

	Counts   Counts        // results of the changes, from the acknowledgements
	Index    uint64        // log index of the newest acknowledgement
	Duration time.Duration // time from the start of Run until now, or until Run ended
}

// Counts counts the agent's changes by their effect in the cluster. The numbers come from the cluster's acknowledgements. After a reconnect,
// the node's welcome message may acknowledge changes without giving their effect; these changes are not counted.
type Counts struct {
	Changed   uint64 // changes that stored or ended a lease
	Unchanged uint64 // changes equal to what was stored
	Ignored   uint64 // changes that were older than another source's data, and ends that matched no lease
	Swept     uint64 // leases that were removed because a resync lacked them
}

// Rate returns the number of acknowledged leases per second.
func (t Totals) Rate() float64 {
	if t.Duration <= 0 {
		return 0
	}
	return float64(t.Leases) / t.Duration.Seconds()
}

// totalsCounter counts, for all goroutines of an agent, what the cluster has acknowledged.
type totalsCounter struct {
	mu      sync.Mutex
	totals  Totals
	started time.Time
	ended   time.Time
}

// add calls f to update the totals, with the lock held.
func (l *totalsCounter) add(f func(t *Totals)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.totals)
}

// acknowledge adds what the cluster has acknowledged to the agent's totals.
func (l *totalsCounter) acknowledge(t tally, ack *ingestv1.Ack) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals.Leases += uint64(t.leases)
	l.totals.Ends += uint64(t.ends)
	l.totals.Links += uint64(t.links)
	l.totals.Resyncs += uint64(t.resyncs)
	l.totals.Index = max(l.totals.Index, ack.GetIndex())
	c := ack.GetCounts()
	l.totals.Counts.Changed += c.GetChanged()
	l.totals.Counts.Unchanged += c.GetUnchanged()
	l.totals.Counts.Ignored += c.GetIgnored()
	l.totals.Counts.Swept += c.GetSwept()
}

// start resets the totals when Run begins.
func (l *totalsCounter) start(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals, l.started, l.ended = Totals{}, now, time.Time{}
}

// end records when Run has ended.
func (l *totalsCounter) end(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = now
}

// read returns the agent's totals up to now.
func (l *totalsCounter) read(now time.Time) Totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.totals
	switch {
	case l.started.IsZero():
	case l.ended.IsZero():
		t.Duration = now.Sub(l.started)
	default:
		t.Duration = l.ended.Sub(l.started)
	}
	return t
}
