package ingest

import (
	"slices"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// subnetsGrace is how long the two servers of a pair may have different subnets before the difference is reported. An operator needs this time to change
// one server after the other.
const subnetsGrace = 30 * time.Second

// maxSubnetName limits the length of a reported subnet's name. It leaves room for the longest range of IPv6 addresses and a few words.
const maxSubnetName = 100

// subnets is what an agent has last reported of its server's subnets.
type subnets struct {
	names   []string // sorted
	changed time.Time
}

// takeSubnets returns the subnets of a report, and removes them from the report. They are stored separately for two reasons: an agent sends them only when
// they change, and they are too many to copy with each report.
func takeSubnets(r *ingestv1.Report, now time.Time) subnets {
	names := r.GetSubnets().GetNames()
	s := subnets{changed: now.Add(-time.Duration(min(r.GetSubnets().GetAgeMs(), uint64(subnetsGrace.Milliseconds()))) * time.Millisecond)}
	for _, name := range names[:min(len(names), ingestv1.MaxSubnetNames)] {
		s.names = append(s.names, clip(name, maxSubnetName))
	}
	slices.Sort(s.names)
	r.Subnets = nil
	return s
}

// SubnetsBeyond returns the subnets, subnet ids and pools that this agent's server has, but its partner server does not have. The result is nil if the
// report "other" is not from the partner's agent, or if the subnets of either server have changed within subnetsGrace.
func (r *Report) SubnetsBeyond(other *Report, now time.Time) (names []string) {
	isKnown := func(x *Report) bool {
		isWhole := !slices.ContainsFunc(x.Report.GetProblems(), func(p *ingestv1.Problem) bool { return p.GetCode() == ingestv1.ProblemSkipped })
		return x.Connected && isWhole && len(x.subnets.names) > 0 && now.Sub(x.subnets.changed) >= subnetsGrace
	}
	isShared := func(own *ingestv1.Relationship) bool {
		return slices.ContainsFunc(other.Report.GetRelationships(), func(theirs *ingestv1.Relationship) bool { return theirs.GetName() == own.GetName() })
	}
	if r == other || r.Source != other.Source || !isKnown(r) || !isKnown(other) || !slices.ContainsFunc(r.Report.GetRelationships(), isShared) {
		return nil
	}
	for _, name := range r.subnets.names {
		if _, found := slices.BinarySearch(other.subnets.names, name); !found {
			names = append(names, name)
		}
	}
	return names
}
