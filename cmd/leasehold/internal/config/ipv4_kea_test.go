package config

import (
	"net/netip"
	"os"
	"testing"
	"testing/fstest"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestKeaConflicts(t *testing.T) {
	const usual, named, whole = "etc/kea/kea-dhcp4.conf", `"interfaces": ["eth0/192.0.2.1"]`, `"interfaces": [ "eth0" ]`
	for _, tc := range []struct {
		listen, file, text string
		want               int
	}{
		{"0.0.0.0:67", usual, named, 1},
		{"192.0.2.1:67", usual, named, 1},
		{"192.0.2.67:67", usual, named, 0},
		{"192.0.2.67:67", usual, whole, 1},
		{"0.0.0.0:6767", usual, whole, 0},
		{"0.0.0.0:67", usual, "// " + whole + "\n" + `"interfaces": [ ]`, 0}, // as the package installs it
		{"0.0.0.0:67", usual, `<?include "more.json"?>`, 1},
		{"0.0.0.0:67", "srv/running.conf", whole, 1},
		{"0.0.0.0:67", "srv/unused.conf", whole, 0},
	} {
		root := t.TempDir()
		errtest.Must(t, os.CopyFS(root, fstest.MapFS{
			tc.file: {Data: []byte(tc.text)}, "proc/7/cmdline": {Data: []byte("/usr/sbin/kea-dhcp4\x00-c\x00/srv/running.conf\x00")},
		}))
		var c Config
		c.Leasequery.ListenIPv4 = netip.MustParseAddrPort(tc.listen)
		if got := c.KeaConflicts(root); len(got) != tc.want {
			t.Errorf("%s beside %s with %s: %v, want %d warnings", tc.listen, tc.file, tc.text, got, tc.want)
		}
	}
}
