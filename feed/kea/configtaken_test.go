package kea

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestWhatKeaTakesIsRead: kea-dhcp6 -t takes each of these, started in the folder above the file. A part that cannot be a link costs only itself.
func TestWhatKeaTakesIsRead(t *testing.T) {
	t.Parallel()
	kea, dir := keaBinary(t, "kea-dhcp6"), t.TempDir()
	errtest.Must(t, os.Mkdir(filepath.Join(dir, "etc"), 0o700))
	const one, two = `{"id": 1, "subnet": "fd01::/64"}`, `{"id": 2, "subnet": "fd02::/64"}`
	putFile(t, filepath.Join(dir, "empty.json"), "// no subnets\n")
	putFile(t, filepath.Join(dir, "two.json"), two)
	for text, want := range map[string]string{
		`"subnet6": [` + one + `, <?include "empty.json"?>, <?include "two.json"?>,,,],,`:                                          "[fd01::/64] [fd02::/64]",
		`"subnet6": [` + one + strings.Repeat(`<?include "empty.json"?>`, 1001) + `]`:                                              "[fd01::/64]",
		`"subnet6": [{"subnet": "fd01::1/64"}, {"subnet": "fd01::2/64"}, {"subnet": "fd02::/064"}]`:                                "[fd01::/64] [fd01::/64] [fd02::/64]",
		`"subnet6": [` + one + `, {"id": 2, "subnet": "::ffff:0:0/96"}]`:                                                           "[fd01::/64]",
		`"shared-networks": [{"name": "a", "subnet6": [` + one + `, {"id": 2, "subnet": "ff00::/64"}]}]`:                           "[fd01::/64]",
		`"subnet6": [{"id": 1, "subnet": "fd01::/64", "pd-pools": [{"prefix": "ff00::", "prefix-len": 40, "delegated-len": 56}]}]`: "[fd01::/64]",
	} {
		path := filepath.Join(dir, "etc", "kea.conf")
		putFile(t, path, `{"Dhcp6": {`+text+`}}`)
		check := exec.Command(kea, "-t", path)
		check.Dir, check.Env = dir, append(os.Environ(), "KEA_LOCKFILE_DIR="+dir)
		if out, err := check.CombinedOutput(); err != nil && !strings.Contains(string(out), "missing parameter 'id'") { // since 2.6 subnets need one
			t.Errorf("%.200s: Kea: %v: %s", text, err, out)
		}
		links, _, err := ReadConfig(path)
		var got []string
		for _, l := range links {
			got = append(got, fmt.Sprint(l.Prefixes))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%.200s: %v, %v; want %s", text, got, err, want)
		}
	}
}
