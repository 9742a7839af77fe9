package binding

import "fmt"

// Age says whether a source's report is older or newer than the stored binding of the same address or prefix. The times of the last
// transactions are compared (RFC 5007 4.3.4).
type Age uint8

// The possible ages of a report, compared with the stored binding.
const (
	Older Age = iota
	Equal
	Newer
)

// CompareAge compares two transaction times. The argument t is the time in a source's report, and the argument known is the time in the
// stored binding.
func CompareAge(t, known Time) Age {
	switch {
	case t < known:
		return Older
	case t > known:
		return Newer
	}
	return Equal
}

// News holds the facts that decide whether a source's report replaces the stored binding of the same address or prefix.
type News struct {
	Event      Event // Upsert or End
	SameSource bool  // whether the report comes from the source that owns the stored binding
	Age        Age   // age of the report compared with the stored binding, by last transaction time
	Ended      bool  // whether the stored binding has ended
	Expiry     bool  // whether the report is an End because the valid lifetime has run out
	Swept      bool  // whether the stored binding has ended because it was missing from a resync of the source that owned it
	Higher     bool  // whether the name of the reporting source sorts after the name of the binding's owner; this breaks a tie
}

// Wins reports whether the report replaces the stored binding. Each row of the table names the kind of report, and then the state of the
// stored binding ("live" means active):
//
//	               same source   another source, by age of its report
//	                             older    equal                          newer
//	upsert / live  takes effect  ignored  the higher source name wins    takes effect
//	upsert / ended takes effect  ignored  ignored: at a tie the end wins takes effect
//	upsert / swept takes effect  takes effect, of any age
//	end / live     takes effect  ignored  takes effect                   takes effect
//	expiry / live  takes effect  ignored, of any age
//	end / ended    ignored       ignored  ignored                        ignored
//
// Within one source, the later report wins, regardless of the source's clock. Between sources, the newest last transaction wins (RFC
// 5007 4.3.4). A sweep or an expiry only shows that one source has not heard from the client. So a swept binding never blocks another
// report, and an expiry does not end a lease that another source owns. An end must also match the client and IAID of the stored binding;
// the caller checks this first.
func (n News) Wins() bool {
	switch {
	case n.Event == End && (n.Ended || n.Expiry && !n.SameSource):
		return false
	case n.SameSource || n.Age == Newer || n.Event == Upsert && n.Swept:
		return true
	case n.Age == Older:
		return false
	case n.Event == End:
		return true
	}
	return !n.Ended && n.Higher
}

// ConflictKind is how two sources disagree about an address.
type ConflictKind uint8

// The ways in which the losing report can differ from the stored binding.
const (
	ClientKind   ConflictKind = iota + 1 // the two sources give the address to different clients, or to different identity associations
	LifetimeKind                         // the lease in the losing report would expire later than the stored lease
	EndedKind                            // the losing report has an active lease, but the stored binding has ended
)

// String returns the name of the kind of conflict in lower case.
func (k ConflictKind) String() string {
	switch k {
	case ClientKind:
		return "client"
	case LifetimeKind:
		return "lifetime"
	case EndedKind:
		return "ended"
	}
	return fmt.Sprintf("ConflictKind(%d)", uint8(k))
}

// Claim is one side of a Conflict: the lease that one source reports for an address or delegated prefix.
type Claim struct {
	Source          string
	Agent           string // the agent that sent the report (several may share a source); empty if unknown
	DUID            []byte
	IAID            uint32
	Valid           uint32 // valid lifetime in seconds, counted from LastTransaction
	LastTransaction Time   // the client's last transaction; for an ended lease, the time of the end
	State           State  // Active, or the reason why the lease ended
}

// Conflict describes a disagreement of two sources about one address or prefix. The losing lease was ignored, replaced or ended.
type Conflict struct {
	Key         Key
	Kind        ConflictKind
	Lost, Won   Claim
	Tie         bool // whether both claims have the same time; in a tie an end wins, or else the source whose name sorts last
	First, Last Time // cluster times of the first and of the latest losing report
}
