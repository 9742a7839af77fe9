package sender_test

import (
	"context"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// receiptSink is a sink whose receipts the test closes.
type receiptSink struct {
	*leasetest.Sink
	receipt chan struct{}
}

func (s receiptSink) Receipt(context.Context) (<-chan struct{}, error) { return s.receipt, nil }

// TestOverwrittenLeaseIsReportedOnce: each session finds it in the file, also the one that follows the operator's end of the doubt.
func TestOverwrittenLeaseIsReportedOnce(t *testing.T) {
	h := keatest.NewHand(t, true)
	first, second := input.LeaseID{Transaction: 1}, input.LeaseID{Transaction: 2}
	for i, session := range []struct {
		found              []input.LeaseID
		lost, acknowledged bool
	}{
		{[]input.LeaseID{first}, true, false},
		{[]input.LeaseID{first}, true, true},
		{[]input.LeaseID{first}, false, false},
		{[]input.LeaseID{first, second}, true, true},
		{[]input.LeaseID{first, second}, false, true},
	} {
		sink := receiptSink{leasetest.NewSink(time.Time{}), make(chan struct{})}
		h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
		paired := input.Setup{Known: true, Partner: true}
		h.Say(merge.Journal, &input.Begin{Setup: paired, Overwritten: session.found})
		h.Say(merge.Journal, input.End{})
		h.Say(merge.Lister, &input.Begin{Setup: paired})
		h.Say(merge.Lister, input.End{})
		if lost := sink.Seen().Begun.Lost; lost != session.lost {
			t.Errorf("session %d: lost = %v", i, lost)
		}
		if session.acknowledged {
			close(sink.receipt)
		}
	}
}
