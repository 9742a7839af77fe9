package diagnose

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	sizeNoCustomer = "No customer is known to be affected."
	sizeUnknown    = "The number of customers is not known."
)

// addSize fills in the fields Customers and Size of a finding, which say how many customers may be affected. It keeps values that the rule has set.
func addSize(o *adminv1.Overview, f *Finding) {
	if f.GetCustomers() == 0 {
		f.Customers = customersOf(o, f)
	}
	who := "Up to " + formatThousands(f.GetCustomers()) + " customers"
	if f.GetCustomers() == 1 {
		who = "One customer"
	}
	clusterWarning := f.GetAbout() == Cluster && f.GetSeverity() == Warning
	switch {
	case f.GetSize() != "":
	case f.GetCustomers() > 0 && f.GetSeverity() == Critical && f.GetAbout() == Relay:
		f.Size = who + " may be offline."
	case f.GetCustomers() > 0:
		f.Size = who + " may be affected."
	case f.GetSeverity() != Critical && (f.GetAbout() == Node || clusterWarning):
		f.Size = sizeNoCustomer
	default:
		f.Size = sizeUnknown
	}
}

// MayConcernCustomers reports whether a finding, even a note, may affect customers. If so, commands must not say that all is well.
func MayConcernCustomers(f *Finding) bool {
	return (f.GetCustomers() > 0 || f.GetAbout() == Relay) && f.GetSilenced() == ""
}

// customersOf returns the number of leases that a finding may affect, or 0 if that is not known.
func customersOf(o *adminv1.Overview, f *Finding) (n uint64) {
	counts := o.GetRelays().GetCounts()
	switch {
	case f.GetId() == "agent-outdated":
	case f.GetId() == LeasesNoRelayData:
		return counts.GetWithoutRelayData()
	case f.GetId() == LeasesFalling:
		for _, fall := range counts.GetFalls() {
			if cmp.Or(fall.GetSource(), fall.GetRelay(), binding.FormatDUID(fall.GetRelayId())) == f.GetSubject() {
				n += fall.GetBefore() - fall.GetNow()
			}
		}
	case f.GetAbout() == Source:
		for _, s := range o.GetSources().GetSources() {
			if s.GetName() == f.GetSubject() {
				return s.GetBindings()
			}
		}
	case f.GetSeverity() == Critical && (f.GetAbout() == Cluster || f.GetAbout() == Node):
		for _, node := range o.GetStatus().GetNodes() {
			n = max(n, node.GetBindings())
		}
	}
	return n
}

// formatThousands formats a number with commas: 5,212.
func formatThousands(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10)
	}
	return fmt.Sprintf("%s,%03d", formatThousands(n/1000), n%1000)
}
