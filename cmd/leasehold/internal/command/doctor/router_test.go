package doctor

import (
	"errors"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestFindingsOfRoutes(t *testing.T) {
	for _, tc := range []struct {
		found   router.Examination
		running bool
		want    string
	}{
		{router.Examination{Links: 1, Routes: 9, Followed: 8}, true, "No fault is seen. Checked: 1 link, 9 routes, where the kernel sends packets for 8 prefixes"},
		{router.Examination{}, true, "NOTE: Not checked: packet filters"},
		{router.Examination{}, false, "NOTE: Not checked: whether new customers get routes"},
		{router.Examination{Unclear: 2}, true, "NOTE: Not checked: where the kernel sends packets for 2 prefixes"},
		{router.Examination{Unlisted: errors.New("refused")}, true, "NOTE: Not checked: whether interfaces"},
		{router.Examination{Differ: 2}, false, "CRITICAL: 2 routes differ"},
		{router.Examination{Differ: 1}, true, "WARNING: 1 route differs"},
	} {
		var e examination
		var out strings.Builder
		e.addRouteFindings(&tc.found, tc.running)
		if errtest.Must(t, e.print(&out, false)); !strings.Contains(out.String(), tc.want) {
			t.Errorf("want %q in:\n%s", tc.want, &out)
		}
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
