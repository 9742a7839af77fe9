package admin

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// forgetStep is how many bindings one tick ends while the caller waits.
const forgetStep = 16384

// Forget ends leases of a source at the operator's request (leasehold sources forget), or stops counting one of its servers
// (leasehold sources maintenance and retire). The call is forwarded to the leader.
func (s *Service) Forget(ctx context.Context, r *adminv1.ForgetRequest) (*adminv1.ForgetResponse, error) {
	return atLeader(ctx, s, r.GetForwarded(), func() (*adminv1.ForgetResponse, error) {
		return s.forget(ctx, r)
	}, func(conn grpc.ClientConnInterface) (*adminv1.ForgetResponse, error) {
		r.Forwarded = true
		return adminv1.NewSourcesClient(conn).Forget(ctx, r)
	})
}

func (s *Service) forget(ctx context.Context, r *adminv1.ForgetRequest) (*adminv1.ForgetResponse, error) {
	name := r.GetSource()
	before, known := s.source(name)
	if !known {
		return nil, status.Errorf(codes.NotFound, "no source called %q has sent anything. If `leasehold sources` shows it, it disappears ten minutes after its agent has stopped", name)
	}
	what, err := s.selection(r)
	if err != nil {
		return nil, err
	}
	if r.GetKeepLeases() {
		return &adminv1.ForgetResponse{}, s.stopCounting(ctx, name, what)
	}
	if agent := s.feeding(name, what); agent != "" {
		return nil, status.Errorf(codes.FailedPrecondition, "agent %s feeds source %s: stop it first, or its leases come back", agent, name)
	}
	if other := s.arriving(name); other != "" {
		return nil, status.Errorf(codes.FailedPrecondition, "source %s is still sending its leases for the first time, and may have some of these too: "+
			"try again when `leasehold sources` shows its full statement", other)
	}
	if s.node.AwaitsNews() {
		return nil, status.Error(codes.Unavailable, "the new leader does not end leases yet: try again in a few minutes")
	}
	entry, err := fsm.AppendForget(nil, name, what)
	if err != nil {
		return nil, err
	}
	after, passedBefore, conflicts := before, s.sources.Passed(name), s.sources.Conflicts()
	for {
		if err := s.propose(ctx, entry); err != nil {
			return nil, fmt.Errorf("forget leases of source %s: %w", name, err)
		}
		if after, _ = s.source(name); !after.Sweeping {
			break
		}
		entry = fsm.AppendTick(nil, forgetStep)
		ctx = context.WithoutCancel(ctx) // the leases end even if the caller has gone, so the agents must be asked as well
	}
	s.reports.RequestResync(losersAgainst(name, conflicts)...)
	// Otherwise the problems of a removed agent would be shown for ten more minutes. With Missing, the agents still feed the source.
	if !what.Missing {
		s.reports.Forgot(name, what.Agent)
	}
	all := s.sources.Passed(name)
	passed := all.Sources + all.Agents - passedBefore.Sources - passedBefore.Agents
	ended := before.Bindings - min(before.Bindings, after.Bindings+all.Sources-passedBefore.Sources)
	s.log.Info("forgot leases of a source, as requested", "source", name, "agent", what.Agent, "missing", what.Missing, "ended", ended, "passed", passed)
	return &adminv1.ForgetResponse{Ended: ended, Passed: passed}, nil
}

// losersAgainst returns a source, and those whose leases are not stored because it had the same addresses. A resync brings these leases back.
func losersAgainst(name string, conflicts store.Conflicts) []string {
	names := []string{name}
	for _, c := range conflicts.Rows {
		if c.Won.Source == name && !slices.Contains(names, c.Lost.Source) {
			names = append(names, c.Lost.Source)
		}
	}
	return names
}

func (s *Service) propose(ctx context.Context, entry []byte) error {
	pending, err := s.node.Propose(ctx, entry)
	if err == nil {
		_, err = pending.Wait(ctx)
	}
	return err
}

func (s *Service) source(name string) (fsm.SourceState, bool) {
	all := s.sources.Sources()
	i := slices.IndexFunc(all, func(x fsm.SourceState) bool { return x.Name == name })
	if i < 0 {
		return fsm.SourceState{}, false
	}
	return all[i], true
}

// arriving returns another source whose first resync is in progress, or "" if there is none. That source may be the new name of the server
// whose leases are to be forgotten.
func (s *Service) arriving(except string) string {
	for _, x := range s.sources.Sources() {
		if x.Name != except && x.Resyncing && x.LastResync == 0 && s.feeding(x.Name, store.Forget{}) != "" {
			return x.Name
		}
	}
	return ""
}

// feeding returns a connected agent that would send the forgotten leases again, or "" if there is none. No agent sends missing leases, so it
// returns "" if what.Missing is set.
func (s *Service) feeding(source string, what store.Forget) string {
	if what.Missing {
		return ""
	}
	for _, r := range s.reports.Reports() {
		if instance := r.Report.GetInstance(); r.Source == source && r.Connected && (what.Agent == "" || what.Agent == instance) {
			return instance
		}
	}
	return ""
}
