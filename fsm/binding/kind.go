package binding

import "fmt"

// Kind is the type of identity association that a binding belongs to. Answers list bindings in the order of these values.
type Kind uint8

// The kinds of binding.
const (
	NA Kind = iota // IA_NA, a non-temporary address (RFC 8415 21.4)
	TA             // IA_TA, a temporary address (RFC 8415 21.5; removed in RFC 9915)
	PD             // IA_PD, a delegated prefix (RFC 8415 21.21)
)

// String returns the name that the RFCs use: IA_NA, IA_TA or IA_PD.
func (k Kind) String() string {
	switch k {
	case NA:
		return "IA_NA"
	case TA:
		return "IA_TA"
	case PD:
		return "IA_PD"
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// State says whether a binding is active, or else why it ended.
type State uint8

// The states of a binding. In all states but Active the binding has ended. Ended bindings are kept for a while for active leasequery (RFC
// 7653).
const (
	Active     State = iota // the lease is valid; an ordinary query returns only bindings in this state
	Expired                 // the valid lifetime of the lease has run out
	Released                // the client released the lease (RFC 8415 18.2.7)
	Declined                // the client found the address in use (RFC 8415 18.2.8)
	Deleted                 // an operator deleted the lease, or the source removed it for another reason
	Reassigned              // the address or prefix was given to another client
	Swept                   // a resync of the source did not list the lease
	Moved                   // the client still has the lease, but on another link or behind another relay chain
)

var stateNames = [...]string{"active", "expired", "released", "declined", "deleted", "reassigned", "swept", "moved"}

// String returns the name of the state in lower case.
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}
