package doctor

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
)

// require checks that there is no finding if want is empty, else one that has this text.
func (e *examination) require(t *testing.T, want string) {
	t.Helper()
	var got []string
	for _, f := range e.findings {
		got = append(got, f.GetSeverity()+" "+f.GetId()+": "+f.GetTitle()+"; "+f.GetEvidence())
	}
	if len(got) != min(len(want), 1) || len(got) == 1 && !strings.Contains(got[0], want) {
		t.Errorf("findings %q, want %q", got, want)
	}
}

func TestFindingsOfRoutes(t *testing.T) {
	one := []netip.Prefix{netip.MustParsePrefix("2001:db8:1::/64")}
	var seven []netip.Prefix
	for bits := 64; len(seven) < 7; bits-- {
		seven = append(seven, netip.PrefixFrom(one[0].Addr(), bits))
	}
	for _, tc := range []struct {
		report  router.Report
		running bool
		want    string
	}{
		{router.Report{Links: 1, Routes: 9}, false, ""},
		{router.Report{}, true, "critical routes-link-unknown: This router has no customer link"},
		{router.Report{Links: 1, Unknown: one}, true, "critical routes-link-unknown: The servers know no link of this router; 2001:db8:1::/64"},
		{router.Report{Links: 2, Unknown: one}, true, "note routes-link-unknown"},
		{router.Report{Links: 1, Unanswered: errors.New("refused")}, true, "critical routes-unanswered: No server answers this router; refused"},
		{router.Report{Links: 1, Differ: 2}, false, "critical routes-differ: 2 routes differ"},
		{router.Report{Links: 1, Differ: 1}, true, "warning routes-differ: 1 route differs"},
		{router.Report{Links: 1, Unplaced: map[netip.Prefix]string{one[0]: "why"}}, true, "warning routes-unplaced: 1 prefix has no route; 2001:db8:1::/64: why"},
		{router.Report{Links: 1, Overdue: one}, true, "warning routes-overdue: 1 route stays for an overdue lease; 2001:db8:1::/64"},
		{router.Report{Links: 1, Silent: seven}, true, "2001:db8:1::/62\nand 2 more"},
	} {
		var e examination
		e.addRouteFindings(&tc.report, tc.running)
		e.require(t, tc.want)
	}
}

func TestKernelSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"conf/all/forwarding=1 neigh/default/gc_thresh3=1024": "",
		"conf/all/forwarding=1 neigh/default/gc_thresh3=1023": "warning routes-neighbours",
		"conf/all/forwarding=1":                               "",
		"conf/all/forwarding=0 conf/cust1/force_forwarding=0": "critical routes-forwarding",
		"conf/all/forwarding=0 conf/cust1/force_forwarding=1": "",
	} {
		sys := fstest.MapFS{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			sys["net/ipv6/"+name] = &fstest.MapFile{Data: []byte(value + "\n")}
		}
		var e examination
		e.checkKernelSettings(sys, 512)
		e.require(t, want)
	}
}

func TestManagesForeignRoutes(t *testing.T) {
	for conf, want := range map[string]bool{
		"[Network]\n#ManageForeignRoutes=no\n":                       true,
		"[Network]\r\n ManageForeignRoutes = False\r\n":              false,
		"ManageForeignRoutes=no\n# a drop-in\nManageForeignRoutes=1": true,
		"ManageForeignRoutingPolicyRules=no":                         true,
	} {
		if got := managesForeignRoutes(conf); got != want {
			t.Errorf("%q: %v, want %v", conf, got, want)
		}
	}
}
