package loss

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

type receiptSink struct{ receipt chan struct{} }

func (receiptSink) EndResync(context.Context) error                    { return nil }
func (s receiptSink) Receipt(context.Context) (<-chan struct{}, error) { return s.receipt, nil }

func TestWhichResyncsReportALoss(t *testing.T) {
	// In steps, x is a loss, p finds a partner, brackets begin and end a resync, and + acknowledges it. In want, ! is a resync with Lost.
	for name, tc := range map[string]struct {
		kind        Kind
		paired      bool
		steps, want string
		logged      int
	}{
		"until it is acknowledged":    {Lost, true, "x(()()+(", "!!!-", 1},
		"during a resync":             {Lost, false, "(x)+()+(", "-!-", 1},
		"again during its resync":     {Lost, false, "x(x)+()+(", "!!-", 2},
		"a partner gives it back":     {LostIfAlone, true, "x(", "-", 0},
		"nobody gives it back":        {LostIfAlone, false, "x(", "!", 1},
		"a partner has overwritten":   {LostIfPaired, true, "x(", "!", 1},
		"the partner is found late":   {LostIfPaired, false, "x()+p()+(", "-!-", 1},
		"an operator has overwritten": {LostIfPaired, false, "x(", "-", 0},
	} {
		var log, got strings.Builder
		var sink receiptSink
		r := Record{Log: slog.New(slog.NewTextHandler(&log, nil))}
		for _, step := range tc.steps {
			switch step {
			case 'x':
				r.Note(tc.kind, "fire")
			case 'p':
				tc.paired = true
			case '(':
				got.WriteString(map[bool]string{true: "!", false: "-"}[r.DecideLost(tc.paired)])
			case ')':
				sink.receipt = make(chan struct{})
				errtest.Must(t, EndResync(t.Context(), sink, &r))
			case '+':
				close(sink.receipt)
			}
		}
		if got.String() != tc.want || strings.Count(log.String(), "cause=fire") != tc.logged {
			t.Errorf("%s: %s, want %s; log:\n%s", name, &got, tc.want, &log)
		}
	}
}

func TestWhichResyncsKeepTheMemory(t *testing.T) {
	for _, tc := range []struct {
		seen  []Kind
		keeps bool
	}{
		{nil, true},
		{[]Kind{Replaced}, false},
		{[]Kind{RanOut}, false},
		{[]Kind{Rewritten}, false},
		{[]Kind{Rewritten, Continued}, true},
		{[]Kind{Replaced, Rewritten, Continued}, false},
	} {
		for _, derived := range []uint64{0, 7} {
			var r Record
			first := r.DecideMemory(derived)
			if first == 0 || (derived != 0 && first != derived) {
				t.Errorf("the first memory for %d is %d", derived, first)
			}
			for _, kind := range tc.seen {
				r.Note(kind, "fire")
			}
			if next := r.DecideMemory(derived); (next == first) != tc.keeps || r.DecideMemory(derived) != next {
				t.Errorf("after %v, %d is followed by %d", tc.seen, first, next)
			}
		}
	}
}
