package feed

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// runs is a source that is a function.
type runs func(context.Context, Sink) error

func (r runs) Run(ctx context.Context, sink Sink) error { return r(ctx, sink) }

func lease4Of(host byte) *ingestv1.Change {
	return &ingestv1.Change{Change: &ingestv1.Change_Upsert4{Upsert4: &ingestv1.Lease4{Address: []byte{192, 0, 2, host}, HardwareAddress: []byte{2, 0, 0, 0, 0, host}, Valid: 60}}}
}

// late4 states two IPv4 leases, but only when its session has begun.
func late4(ctx context.Context, sink Sink) error {
	if err := sink.BeginResync(ctx, Statement{}); err != nil {
		return err
	}
	begun, err := sink.Receipt(ctx)
	if err != nil {
		return err
	}
	select {
	case <-begun:
	case <-ctx.Done():
	}
	return errors.Join(sink.Change(ctx, lease4Of(1)), sink.Change(ctx, lease4Of(2)), sink.EndResync(ctx))
}

func TestNodeLearnsThatASourceIsIPv4(t *testing.T) {
	var told atomic.Bool
	c := &cluster{}
	config := testConfig(serve(t, &node{cluster: c, hello: func(h *ingestv1.Hello) error {
		told.Store(h.GetFamily() == ingestv1.Family_FAMILY_IPV4)
		return nil
	}}))
	errtest.Must(t, newAgent(t, config, runs(late4)).Run(t.Context()))
	mustEqual(t, "log", []string{"begin links=false", "lease of 192.0.2.1", "lease of 192.0.2.2", "end"}, c.logged())
	if !told.Load() {
		t.Error("the last Hello names no family")
	}
}

func TestOtherFamilyEndsNoStatement(t *testing.T) {
	refusal, err := status.New(codes.InvalidArgument, "the source has IPv4 leases").WithDetails(&errdetails.ErrorInfo{Reason: ingestv1.RefusalOtherFamily})
	errtest.Must(t, err)
	careless := runs(func(ctx context.Context, sink Sink) error {
		_, _, _ = sink.BeginResync(ctx, Statement{}), sink.Change(ctx, leaseOf(1)), sink.Change(ctx, lease4Of(1))
		return sink.EndResync(ctx)
	})
	turned := runs(func(ctx context.Context, sink Sink) error {
		_, _ = sink.Change(ctx, leaseOf(1)), sink.BeginResync(ctx, Statement{Family: ingestv1.Family_FAMILY_IPV4})
		return sink.EndResync(ctx)
	})
	refuses := func(_ context.Context, sequence uint64) error {
		if sequence > 1 {
			return refusal.Err()
		}
		return nil
	}
	for name, tc := range map[string]struct {
		source Source
		ack    func(context.Context, uint64) error
	}{"a change": {careless, nil}, "a statement": {turned, nil}, "the cluster": {&list{n: 30}, refuses}} {
		c := &cluster{}
		err := newAgent(t, testConfig(serve(t, &node{cluster: c, ack: tc.ack})), tc.source).Run(t.Context())
		if !errors.Is(err, ErrOtherFamily) || slices.Contains(c.logged(), "end") {
			t.Errorf("%s: %v; the cluster has %q", name, err, c.logged())
		}
	}
}

// A source that has failed may have missed grants until it has stated everything again. ReportEvery does not hold back these reports.
func TestIPv4IsAwayUntilItHasCaughtUp(t *testing.T) {
	var away, there atomic.Int32
	config := testConfig(serve(t, &node{cluster: &cluster{}, reports: func(r *ingestv1.Report) {
		switch {
		case r.GetAway() && r.GetTrouble() == "":
			away.Add(1)
		case !r.GetAway() && r.ResyncAgeMs != nil:
			there.Add(1)
		}
	}}))
	config.ReportEvery = time.Hour
	failed, read := false, make(chan struct{})
	a := newAgent(t, config, Persistent(runs(func(ctx context.Context, sink Sink) error {
		if err := sink.BeginResync(ctx, Statement{Family: ingestv1.Family_FAMILY_IPV4}); err != nil || !failed {
			failed = true
			return errors.New("the file is gone")
		}
		select {
		case <-read:
		case <-ctx.Done():
		}
		err := sink.EndResync(ctx)
		<-ctx.Done()
		return err
	}), nil))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	defer func() { cancel(); <-done }()
	waittest.Until(t, "away without trouble", func() bool { return away.Load() >= 2 })
	close(read)
	waittest.Until(t, "back", func() bool { return there.Load() >= 2 })
}

func TestRefusedListEndsTheCommand(t *testing.T) {
	refusal, err := status.New(codes.InvalidArgument, "the source has an agent").WithDetails(&errdetails.ErrorInfo{Reason: ingestv1.RefusalHasAgent})
	errtest.Must(t, err)
	refuses := func(context.Context, uint64) error { return refusal.Err() }
	err = newAgent(t, testConfig(serve(t, &node{cluster: &cluster{}, ack: refuses})), &list{n: 30}).Run(t.Context())
	if !errors.Is(err, ErrRefused) || !strings.HasSuffix(err.Error(), ": the source has an agent") {
		t.Errorf("%v, want the node's words", err)
	}
}
