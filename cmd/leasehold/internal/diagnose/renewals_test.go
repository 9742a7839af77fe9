package diagnose

import (
	"strings"
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestStallIsToldByItsMissingCustomers(t *testing.T) {
	const minute, now = 60_000, 600_000
	for want, s := range map[string]*adminv1.RenewalStall{
		"no customer on the link L has renewed | 20 are late; the first goes offline at 00:15 UTC.":                                {Late: 20, Timely: 40, OfflineMs: 15 * minute},
		"20 of 60 customers on the link L have not renewed | 20 are late, 1 of them offline; the next goes offline at 00:15 UTC.":  {Late: 20, Offline: 1, Timely: 40, Renewed: 2, OfflineMs: 15 * minute},
		"20 of 60 customers on the link L have lost their leases | 20 are offline; the first went offline at 00:05 UTC.critical":   {Late: 20, Offline: 20, Deleted: 20, Timely: 40, OfflineMs: 5 * minute},
		"30 of 60 customers on the link L have not renewed | 30 are offline; the first went offline at 00:05 UTC.critical":         {Late: 30, Offline: 30, Timely: 30, Renewed: 30, OfflineMs: 5 * minute},
		"no customer on the link L has renewed | 60 are offline; the first went offline at 00:05 UTC.critical, remove that subnet": {Late: 60, Offline: 60, OfflineMs: 5 * minute},
	} {
		s.About, s.Subject, s.Clients = Link, "L", 60
		f := explainStall(s, now)
		got := f.GetTitle() + " | " + f.GetSize() + f.GetSeverity()
		if strings.Contains(f.GetCure(), "remove") {
			got += ", remove that subnet"
		}
		if !strings.HasSuffix(got, want) || f.GetCustomers() != s.GetLate() {
			t.Errorf("%q for %d customers, want %q", got, f.GetCustomers(), want)
		}
	}
}

func TestUnseenSourceRanksByTheLeasesThatHaveRunOut(t *testing.T) {
	stall := New(RenewalsStopped, &Finding{Severity: Critical, Customers: 30})
	overdue, cause := New(LeasesOverdue, &Finding{Subject: "kea"}), New(SourceUnreadable, &Finding{Subject: "kea"})
	findings := []*Finding{stall, New(SourceUnreadable, &Finding{Subject: "other"}), overdue, cause}
	unseen := []*adminv1.RenewalStall{{Subject: "kea", Clients: 60, Late: 52}}
	raiseCauses(&adminv1.Overview{Relays: &adminv1.RelayReport{Renewals: &adminv1.RenewalReport{Unseen: unseen}}}, findings)
	if Sort(findings); findings[0] != cause || findings[1] != stall || findings[2].GetSeverity() != Warning {
		t.Error(findings)
	}
}
