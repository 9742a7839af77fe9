package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// This file puts the agents' reports together into relationships, and makes findings of those that are not well.

func pairNotServing(o *adminv1.Overview) []*Finding { return findUnwellPairs(o, false) }

// findUnwellPairs returns a finding for each source with unwell relationships that serve all clients, or that do not.
func findUnwellPairs(o *adminv1.Overview, serving bool) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		var f *Finding
		for _, r := range listRelationships(s) {
			switch v := r.judge(); {
			case !v.warns || v.serves != serving:
				continue
			case f != nil:
				f.Evidence += ". " + r.describe()
			default:
				f = &Finding{Subject: s.GetName(), Title: fmt.Sprintf(v.title(), s.GetName()), Evidence: r.describe(), Cure: r.cure(v)}
				out = append(out, f)
			}
			if r.countServedScopes() == 0 {
				f.Severity, f.Title = Critical, "The pair "+s.GetName()+" serves nobody"
			}
		}
	}
	return out
}

// title returns a format for the name of the source.
func (v verdict) title() string {
	switch {
	case !v.serves:
		return "The pair %s does not serve all its clients"
	case !v.shares:
		return "The servers of the pair %s do not exchange leases"
	}
	return "One server of the pair %s is out of service"
}

func (r *relationship) describe() string {
	text := "in the relationship " + cmp.Or(r.name, r.mode) + ", " + r.own.describe(r.other.runs())
	if r.own.state == passiveBackup {
		return text
	}
	return text + "; " + r.other.describe(r.own.runs())
}

func (s *server) describe(partnerRuns bool) string {
	text := s.name + " is in the state " + s.state
	switch {
	case s.state == "":
		return s.name + " is not heard"
	case s.state == stoppedState:
		return s.name + " has stopped"
	case s.disabledBy == "updates":
		text += ", and confirms none of the leases that it offers"
	case s.disabledBy == "partner":
		text += ", and answers nobody because of the last state of its partner"
	case s.disabledBy != "":
		text += ", and its DHCP service is disabled"
	}
	if s.missesPartner && partnerRuns {
		text += ", and does not hear its partner"
	}
	return text
}

// listRelationships returns the relationships of a source's servers.
func listRelationships(s *adminv1.Source) (all []*relationship) {
	var silent []*adminv1.Agent // they report no relationship
	var backup *relationship
	for _, a := range s.GetAgents() {
		if !a.GetConnected() || a.GetMaintenanceMs() != 0 || len(a.GetRelationships()) == 0 {
			silent = append(silent, a)
			continue
		}
		ofOthers := all
		for _, report := range a.GetRelationships() {
			r := newRelationship(a, report)
			if i := slices.IndexFunc(ofOthers, r.isOtherSideOf); r.own.state == backupState {
				backup = r
			} else if i >= 0 {
				ofOthers[i].join(r)
			} else {
				all = append(all, r)
			}
		}
	}
	mayRun := func(a *adminv1.Agent) bool { return a.GetMaintenanceMs() == 0 }
	if all == nil && backup != nil && len(silent) > 0 && !slices.ContainsFunc(silent, mayRun) { // it is the only server that is left
		backup.own.hasGivenUp = true
		all = append(all, backup)
	}
	for _, r := range all {
		if !r.other.reports {
			r.other.learnFrom(silent, s)
		}
	}
	return all
}

// newRelationship returns a relationship as one agent reports it.
func newRelationship(a *adminv1.Agent, x *adminv1.Relationship) *relationship {
	sendsHeartbeats, isStarting := x.GetState() != syncing, x.GetState() == syncing || x.GetState() == "waiting"
	return &relationship{name: x.GetName(), mode: x.GetMode(), patience: milliseconds(x.GetPatienceMs()),
		own: server{name: a.GetInstance(), state: x.GetState(), scopes: x.GetScopes(), disabledBy: x.GetDisabledBy(), reports: true,
			unusualFor: milliseconds(x.GetUnusualMs()), missesPartner: x.GetPartnerState() == "" && sendsHeartbeats,
			hasGivenUp:    x.GetInterrupted() && !isStarting,
			sendsNoLeases: x.GetSendsNoLeases(), syncsNoLeases: x.GetSyncsNoLeases(), normalFor: milliseconds(x.GetNormalMs()), agent: a, isHub: len(a.GetRelationships()) > 1},
		other: server{name: x.GetPartner(), state: x.GetPartnerState(), scopes: x.GetPartnerScopes()}}
}

// isOtherSideOf reports whether two agents have reported the same relationship. One that cannot read the configuration sends no name, and then
// only the branches of a hub are not told apart.
func (r *relationship) isOtherSideOf(first *relationship) bool {
	isUnnamed := (r.name == "" || first.name == "") && !r.own.isHub && !first.own.isHub
	return !first.other.reports && r.mode != passiveBackup && (isUnnamed || (r.name != "" && r.name == first.name))
}

// join adds the partner's own report.
func (r *relationship) join(second *relationship) {
	r.name, r.patience = cmp.Or(r.name, second.name), max(r.patience, second.patience)
	if r.other = second.own; !r.own.runs() {
		r.own, r.other = r.other, r.own
	}
}

// learnFrom adds what is known of a server whose agent is one of the silent ones, if it has any.
func (s *server) learnFrom(silent []*adminv1.Agent, source *adminv1.Source) {
	if i := slices.IndexFunc(silent, func(a *adminv1.Agent) bool { return a.GetInstance() == s.name }); i >= 0 {
		silent = silent[i : i+1]
	}
	s.isAnnounced = len(source.GetAgents()) == 1 && source.GetIncomplete() == "" // by `sources maintenance --partner`
	for _, a := range silent {
		s.isAnnounced = s.isAnnounced || a.GetMaintenanceMs() != 0
		if a.GetConnected() && a.GetMaintenanceMs() == 0 {
			s.isUnreadable = s.isUnreadable || agentProblem(a, ingestv1.ProblemUnreadable) != nil
		}
	}
	if s.name = cmp.Or(s.name, unnamedPartner); len(silent) == 1 {
		s.name = silent[0].GetInstance()
		if silent[0].GetConnected() { // a feeder may report its server's HA state without any relationship; then use that state
			s.state = cmp.Or(s.state, silent[0].GetPairState())
		}
	}
}

const unnamedPartner = "its partner"
