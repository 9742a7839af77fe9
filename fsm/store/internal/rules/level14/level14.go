// Package level14 is frozen. It has the rules of format level 14, which compare each report with the one stored lease. A cluster uses these rules
// until all nodes are upgraded. The conversion of older data uses them too. The digests in fsm/testdata check their behaviour.
//
// When level.Floor rises above 14, delete this package, the interface rules.Decision, and the files of package source that are named level14.
package level14

import (
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
)

// Rules is the rules.Decision of level 14.
type Rules struct {
	*rules.Rules
	Disputes  disputes                    // only shown to operators; no rule depends on the disputes
	deletions map[record.Address]deletion // leases that one server has deleted and another still has; also only for operators

	options []byte                                        // buffer for the options of an IPv4 lease that keeps its option 82
	further [record.MaxAgents * record.FurtherOctets]byte // buffer for the claims to one lease
	marked  [record.MaxAgents * record.FurtherOctets]byte // a second buffer for claims, which markHolders uses
}

// New returns the rules.Decision of level 14. The parameter r has the rules that all levels share.
func New(r *rules.Rules) *Rules {
	return &Rules{Rules: r, Disputes: disputes{limit: maxDisputes}, deletions: map[record.Address]deletion{}}
}
