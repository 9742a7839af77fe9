package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// selection checks a ForgetRequest, and converts it to the store.Forget that is written to the Raft log.
func (s *Service) selection(r *adminv1.ForgetRequest) (store.Forget, error) {
	v := s.node.StaleView()
	defer v.Release()
	state, _ := v.Proofs(r.GetSource())
	name, known := findAgent(state.Agents, r.GetInstance())
	what := store.Forget{Missing: r.GetMissing(), Agent: name, Keep: r.GetKeepLeases()}
	absence, maintenance := r.GetAbsence() != adminv1.Absence_ABSENCE_UNSPECIFIED, r.GetAbsence() == adminv1.Absence_ABSENCE_MAINTENANCE
	switch {
	case absence && !what.Keep:
		return what, status.Error(codes.InvalidArgument, "absence needs keep_leases")
	case !what.Keep:
	case name == "" && !absence:
		return what, status.Error(codes.InvalidArgument, "to keep the leases, name an agent and nothing else")
	case name == "" && maintenance && len(state.Agents) != 1:
		return what, status.Errorf(codes.FailedPrecondition, "source %s is no pair with only one agent: name one of its servers (%s)", r.GetSource(), listAgents(state.Agents))
	case name != "" && absence && !known:
		return what, status.Errorf(codes.NotFound, "source %s has no server called %q; it has %s", r.GetSource(), name, listAgents(state.Agents))
	case maintenance:
		what.Keep, what.Maintenance = false, true
	}
	return what, nil
}

// findAgent returns the name of the agent that an operator means. Scripts may call it by its host, although it has the name of its server.
func findAgent(agents []proof.Agent, name string) (found string, ok bool) {
	var onHost []string
	for _, a := range agents {
		if a.Agent == name {
			return name, true
		}
		if a.Host == name && name != "" {
			onHost = append(onHost, a.Agent)
		}
	}
	if len(onHost) == 1 {
		return onHost[0], true
	}
	return name, false
}

func listAgents(agents []proof.Agent) string {
	var names []string
	for _, a := range agents {
		names = append(names, a.Agent)
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

// stopCounting puts a server into maintenance, or retires it. That ends no lease, so no agent has to send anything again.
func (s *Service) stopCounting(ctx context.Context, source string, what store.Forget) error {
	if agent := s.feeding(source, what); agent != "" && !what.Maintenance {
		return status.Errorf(codes.FailedPrecondition, "agent %s feeds source %s: stop it first, or its server counts again at once", agent, source)
	}
	entry, err := fsm.AppendForget(nil, source, what)
	if err == nil {
		err = s.propose(ctx, entry)
	}
	if err != nil {
		return fmt.Errorf("stop counting a server of source %s: %w", source, err)
	}
	s.reports.Forgot(source, what.Agent)
	s.log.Info("stopped counting a server, as requested", "source", source, "agent", what.Agent, "maintenance", what.Maintenance)
	return nil
}

// addServers makes the list of a source's agents agree with those that the store knows: the leader keeps a report only for ten minutes, but
// also that of a host whose agent has since got the name of its server. An agent without a report is shown while the source waits for it.
func addServers(p *adminv1.Source, status *proof.Status, now binding.Time) {
	known := status.Agents
	if slices.ContainsFunc(known, func(a proof.Agent) bool { return a.Host != "" }) {
		p.Agents = slices.DeleteFunc(p.Agents, func(shown *adminv1.Agent) bool {
			isRefused := slices.ContainsFunc(shown.GetProblems(), func(p *adminv1.Problem) bool { return p.GetCode() == ingest.NoRoom })
			return !shown.GetConnected() && !isRefused && !slices.ContainsFunc(known, func(a proof.Agent) bool { return a.Agent == shown.GetInstance() })
		})
	}
	for _, a := range known {
		i, found := slices.BinarySearchFunc(p.Agents, a.Agent, func(x *adminv1.Agent, name string) int { return cmp.Compare(x.GetInstance(), name) })
		isMissed := a.Runs && a.Complete > 0 && now.Sub(a.Complete) >= lateAfter && slices.Contains(status.Waits, a.Agent)
		if !found && a.Maintenance == 0 && !isMissed {
			continue
		}
		if !found {
			p.Agents = slices.Insert(p.Agents, i, &adminv1.Agent{Instance: a.Agent, ReportAgeMs: uint64(max(now-cmp.Or(a.Complete, a.Maintenance), 0))})
		}
		if p.Agents[i].MaintenanceMs = int64(a.Maintenance); a.Host != a.Agent {
			p.Agents[i].Host = a.Host
		}
	}
}

// noticedAfter is how long a server may need to notice that its partner has stopped, and its agent to see that. It decides no answer.
const noticedAfter = 90 * time.Second

// unwatched returns which server of a pair runs although nothing waits for a look at it, with the cure; "" if there is none.
func unwatched(agents []proof.Agent) string {
	for i, a := range agents {
		switch {
		case a.Partner != proof.Updated || a.Maintenance != 0:
		case len(agents) == 1:
			return fmt.Sprintf("the server of agent %s has a partner without an agent: start one there, with the same source name", a.Agent)
		case len(agents) == 2 && agents[1-i].Maintenance != 0 && a.Complete.Sub(agents[1-i].Maintenance) > noticedAfter:
			return fmt.Sprintf("%s is in maintenance, but %s has contact with it: start its agent, or restart that", agents[1-i].Agent, a.Agent)
		}
	}
	return ""
}
