package service

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// vainChecks is at how many checks Kea must have offered leases and got requests, without one answer, until that is no chance.
const vainChecks = 3

// answerWatch finds a Kea that offers leases and confirms none. It does so if its lease updates fail, while heartbeats keep the pair in its normal
// state.
type answerWatch struct {
	answers, offers, requests int64
	vain                      int       // checks with new offers and requests since the last answer
	lastVain                  time.Time // the newest of them
}

// check reports whether Kea drops its answers. Kea logs each command, so a Kea that answers gets only one.
func (w *answerWatch) check(ctx context.Context, kea *control.Control, now time.Time) bool {
	answers, offers, requests := "pkt6-reply-sent", "pkt6-advertise-sent", "pkt6-request-received"
	if kea.Family.Get() == scan.IPv4 {
		answers, offers, requests = "pkt4-ack-sent", "pkt4-offer-sent", "pkt4-request-received"
	}
	hasChanged := func(name string, last *int64) bool {
		all, err := kea.Statistics(ctx, name)
		if err != nil || all[name].Value() == *last {
			return false
		}
		*last = all[name].Value()
		return true
	}
	switch {
	case hasChanged(answers, &w.answers):
		w.vain = 0
	case hasChanged(requests, &w.requests) && hasChanged(offers, &w.offers):
		w.vain, w.lastVain = w.vain+1, now
	case now.Sub(w.lastVain) > failureWindow:
		w.vain = 0
	}
	return w.vain >= vainChecks
}
