package leasequery4

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// view4 is a view with the further methods that DHCPv4 needs. The zero value means that there is no view.
type view4 struct {
	leaseview.View
	ipv4    binding.View4
	history binding.History // nil if the view keeps no ends
}

// newView4 looks for those methods once.
func newView4(v binding.View) view4 {
	ipv4, ok := v.(binding.View4)
	if !ok {
		ipv4 = doubtful{v}
	}
	history, _ := v.(binding.History)
	return view4{leaseview.Of(v), ipv4, history}
}

// release releases the view, if there is one.
func (v *view4) release() {
	if v.View != nil {
		v.Release()
		*v = view4{}
	}
}

// doubtful stands in for a view that knows nothing of IPv4. It is in doubt about every address.
type doubtful struct{ binding.View }

func (doubtful) Stated4() bool                                                 { return false }
func (doubtful) Vacancy(netip.Addr, binding.Time) binding.Vacancy              { return binding.InDoubt }
func (doubtful) AppendPools(dst []binding.Pool, _ binding.Time) []binding.Pool { return dst }
