package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Reports gives the admin service access to the agents' reports. *ingest.Service implements it.
type Reports interface {
	// Reports returns the newest report of each agent. Only reports that this node received as the leader are included.
	Reports() []ingest.Report
	RequestResync(sources ...string)
	Forgot(source, instance string)
}

// OldAgent is shown as the version of an agent that is too old to report its version.
const OldAgent = "<=0.8.0"

// reportsTimeout limits the wait for the agents' reports from the leader. After that, sources are listed without reports.
const reportsTimeout = 2 * time.Second

// addAgents adds the agents' reports to a list of sources. If this node is not the leader, it asks the leader for them. A source that has an
// agent but no leases yet is added to the list. If the leader cannot be asked, AgentsMissing gives the reason.
func (s *Service) addAgents(ctx context.Context, forwarded bool, out *adminv1.SourcesResponse) {
	addr, ok := forward.Leader(s.node)
	switch {
	case !ok:
		out.AgentsMissing = cluster.ErrNoLeader.Error()
	case addr != "" && forwarded:
		out.AgentsMissing = cluster.ErrNotLeader.Error()
	case addr == "":
		out.LeadingMs = s.leading()
		reports, now := s.reports.Reports(), time.Now()
		for i, r := range reports {
			a := agent(r, now)
			// The reports are sorted by source, so the other agents of this source are near index i.
			for k := max(i-store.MaxAgents, 0); k < min(i+store.MaxAgents, len(reports)); k++ {
				if names := reports[i].SubnetsBeyond(&reports[k], now); len(names) > 0 {
					a.Unshared = append(a.Unshared, &adminv1.UnsharedSubnets{Partner: reports[k].Report.GetInstance(), Names: names[:min(len(names), 5)], Count: uint32(len(names))})
				}
			}
			addAgent(out, r.Source, a)
		}
	default:
		theirs, err := s.leaderSources(ctx, addr)
		if err != nil {
			out.AgentsMissing = fmt.Sprintf("leader at %s: %s", addr, PlainReason(err))
			return
		}
		out.AgentsMissing, out.LeadingMs = theirs.GetAgentsMissing(), theirs.GetLeadingMs()
		for _, x := range theirs.GetSources() {
			for _, a := range x.GetAgents() {
				addAgent(out, x.GetName(), a)
			}
		}
	}
}

// FollowLeadership runs until ctx ends, and records the time whenever this node becomes the leader. The method Sources uses this time to
// report how long the node has been the leader. This matters because a new leader knows the state of an agent only after the agent has
// reconnected.
func (s *Service) FollowLeadership(ctx context.Context) {
	for led := uint64(0); ; {
		changed := s.node.LeaderChanged()
		if term := s.node.Term(); term != led && s.node.IsLeader() {
			now := time.Now()
			led = term
			s.led.Store(&now)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// leading returns how long this node has been the leader, in milliseconds; 0 if that is not known.
func (s *Service) leading() uint64 {
	began := s.led.Load()
	if began == nil {
		return 0
	}
	return uint64(max(1, time.Since(*began).Milliseconds()))
}

func (s *Service) leaderSources(ctx context.Context, addr string) (*adminv1.SourcesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, reportsTimeout)
	defer cancel()
	conn, err := s.dialer.Conn(addr)
	if err != nil {
		return nil, err
	}
	return adminv1.NewAdminClient(conn).Sources(ctx, &adminv1.SourcesRequest{Forwarded: true})
}

func addAgent(out *adminv1.SourcesResponse, source string, a *adminv1.Agent) {
	at, found := slices.BinarySearchFunc(out.Sources, source, func(x *adminv1.Source, name string) int { return cmp.Compare(x.GetName(), name) })
	if !found {
		out.Sources = slices.Insert(out.Sources, at, &adminv1.Source{Name: source})
	}
	out.Sources[at].Agents = append(out.Sources[at].Agents, a)
}

// agent converts an agent's report to the form that operators see. The agent's clock is compared with this node's when the report arrives, so
// the skew includes the report's transit time.
func agent(r ingest.Report, now time.Time) *adminv1.Agent {
	x := r.Report
	skew := x.GetClockMs() - r.Received.UnixMilli()
	out := &adminv1.Agent{Instance: x.GetInstance(), Connected: r.Connected, ReportAgeMs: uint64(max(0, now.Sub(r.Received).Milliseconds())),
		LagMs: x.GetLagMs(), ChangeAgeMs: x.ChangeAgeMs, ResyncAgeMs: x.ResyncAgeMs, RefusedChanges: x.GetRefusedChanges(),
		RefusedRecords: x.GetRefusedRecords(), AgentSkewMs: skew, Trouble: x.GetTrouble(), UnchangedMs: x.UnchangedMs, ReadsChanges: x.GetReadsChanges(),
		PairState: x.GetPairState(), Version: x.GetVersion()}
	// A report with the field Away and without a version comes from an old agent. Other feeders seldom send Away.
	if x.Version == nil && x.Away != nil {
		out.Version = OldAgent
	}
	for _, p := range x.GetProblems() {
		out.Problems = append(out.Problems, &adminv1.Problem{Code: p.GetCode(), Text: p.GetText(), Link: p.GetLink()})
	}
	for _, p := range x.GetRelationships() {
		out.Relationships = append(out.Relationships, &adminv1.Relationship{Name: p.GetName(), Mode: p.GetMode(), State: p.GetState(), Scopes: p.GetScopes(),
			Partner: p.GetPartner(), PartnerState: p.GetPartnerState(), PartnerScopes: p.GetPartnerScopes(), Interrupted: p.GetInterrupted(),
			DisabledBy: p.GetDisabledBy(), SendsNoLeases: p.GetSendsNoLeases(), UnusualMs: p.GetUnusualMs(), PatienceMs: p.GetPatienceMs(),
			NormalMs: p.GetNormalMs(), SyncsNoLeases: p.GetSyncsNoLeases()})
	}
	for _, d := range x.GetDeclined() {
		if out.Declined == nil {
			out.Declined = map[string]uint64{}
		}
		out.Declined[d.GetLink()] = d.GetAddresses()
	}
	if x.GetCertificateNotAfter() != 0 {
		out.Certificate = &adminv1.CertificateEnd{Key: "tls.certificate", NotAfter: x.GetCertificateNotAfter(), Lifetime: x.GetCertificateLifetime()}
	}
	if x.SkewMs != nil {
		total := skew + x.GetSkewMs()
		out.ServerSkewMs = &total
	}
	return out
}
