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
	Disputes  disputes                    // for operators; no rule reads them
	deletions map[record.Address]deletion // likewise

	options []byte                                        // buffer for the options of an IPv4 lease that keeps its option 82
	further [record.MaxAgents * record.FurtherOctets]byte // buffer for the claims to one lease
	marked  [record.MaxAgents * record.FurtherOctets]byte // a second one, for markHolders
}

// New returns the decision for these rules.
func New(r *rules.Rules) *Rules {
	return &Rules{Rules: r, Disputes: disputes{limit: maxDisputes}, deletions: map[record.Address]deletion{}}
}
