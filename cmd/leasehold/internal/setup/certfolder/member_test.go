package certfolder

import (
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestEnsuredCertificateLasts: a machine that gets its files again gets a certificate that the others believe, and one that they believe stays.
func TestEnsuredCertificateLasts(t *testing.T) {
	const day = 24 * time.Hour
	for name, tc := range map[string]struct {
		valid, authority time.Duration
		renewed, retired bool // the authority, after the certificate was made
		stays            bool
	}{
		"good":                            {100 * day, 3650 * day, false, false, true},
		"expired":                         {-day, 3650 * day, false, false, false},
		"ends soon":                       {10 * day, 3650 * day, false, false, false},
		"ends with the authority":         {100 * day, 20 * day, false, false, true},
		"of the former authority":         {10 * day, 3650 * day, true, false, true},
		"expired, of the former one":      {-day, 3650 * day, true, false, false},
		"of an authority that is retired": {100 * day, 3650 * day, true, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := Folder(t.TempDir())
			must := func(_ any, err error) {
				t.Helper()
				errtest.Must(t, err)
			}
			must(f.NewAuthority("isp", tc.authority))
			o := Order{Holder: mtls.Identity{Role: mtls.Node, Name: "n"}, Base: "n", Hosts: []string{"n.example"}, Valid: tc.valid}
			must(nil, f.Ensure(o))
			_, former, err := f.readHolder("n")
			must(nil, err)
			if tc.renewed {
				must(f.RenewAuthority(tc.authority))
			}
			if tc.retired {
				ca, err := f.Read(ClusterCA)
				must(nil, err)
				list, err := certificate.Parse(ca.Certificate)
				must(nil, err)
				ca.Certificate = encodePEM(list[0])
				must(f.replace(ClusterCA, ca))
			}
			o.Valid, o.Hosts = MemberDays*day, []string{"moved.example"}
			for range 2 { // the second time it stays
				must(nil, f.Ensure(o))
				_, now, err := f.readHolder("n")
				must(nil, err)
				if now.Equal(former) != tc.stays || !slices.Equal(now.DNSNames, former.DNSNames) || time.Until(now.NotAfter) <= 0 {
					t.Errorf("the same certificate: %v, want %v; for %v until %v", now.Equal(former), tc.stays, now.DNSNames, now.NotAfter)
				}
				former, tc.stays = now, true
			}
		})
	}
}

func TestApart(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	days := func(n int) time.Time { return now.AddDate(0, 0, n) }
	var many []time.Time
	for range 100 {
		end := spreadExpiry(now, days(398), many)
		if end.After(days(398)) || end.Before(days(199)) {
			t.Fatalf("certificate %d ends on %v", len(many), end)
		}
		for _, other := range many {
			if gap := end.Sub(other).Abs(); len(many) < 24 && gap < expirySpacing || gap < 24*time.Hour {
				t.Fatalf("certificate %d ends %v from another", len(many), gap)
			}
		}
		many = append(many, end)
	}
	for _, tc := range []struct {
		others []time.Time
		want   time.Time
	}{
		{nil, days(398)}, {[]time.Time{days(300), days(500)}, days(398)}, {[]time.Time{days(401), days(396)}, days(388).Add(-time.Minute)},
	} {
		if got := spreadExpiry(now, days(398), tc.others); !got.Equal(tc.want) {
			t.Errorf("beside %v: %v, want %v", tc.others, got, tc.want)
		}
	}
}

// Prometheus and curl accept only a certificate that has the name which they ask for.
func TestNodeIsValidForItsName(t *testing.T) {
	f := Folder(t.TempDir())
	errtest.Must(t, f.EnsureAuthority("isp"))
	for name, hosts := range map[string][]string{"node1": nil, "Node2.example": {"192.0.2.2"}, "node3": {"node3"}, "192.0.2.4": nil, "rack 5": nil} {
		for _, o := range []Order{{Hosts: hosts}, {Renew: true}} {
			o.Holder, o.Base, o.Valid = mtls.Identity{Role: mtls.Node, Name: name}, name, time.Hour
			if _, _, err := f.Issue(o); err != nil {
				t.Fatal(err)
			}
			_, leaf, err := f.readHolder(name)
			errtest.Must(t, err)
			if err := leaf.VerifyHostname(name); (err == nil) != (name != "rack 5") || !slices.Equal(Hosts(leaf), hosts) {
				t.Errorf("%s, renewed %v: hosts %q, %v", name, o.Renew, Hosts(leaf), err)
			}
		}
	}
}
