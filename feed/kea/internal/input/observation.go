package input

import (
	"slices"

	"github.com/leasehold/leasehold/feed/internal/loss"
)

// Observation is what a Journal has seen of Kea's data, for the sender's loss.Record. As a Message it keeps its place among the rows.
type Observation struct {
	Kind  loss.Kind
	Cause string
}

// Observations are those that the sender has not taken yet. They must outlive a run, which may end while the sender waits for the cluster.
type Observations []Observation

// Add queues an observation, unless it is queued already.
func (q *Observations) Add(kind loss.Kind, cause string) {
	if o := (Observation{kind, cause}); !slices.Contains(*q, o) {
		*q = append(*q, o)
	}
}

// Flush sends all observations.
func (q *Observations) Flush(send func(Message) error) error {
	for ; len(*q) > 0; *q = (*q)[1:] {
		if err := send((*q)[0]); err != nil {
			return err
		}
	}
	return nil
}
