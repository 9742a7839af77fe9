package operator

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const serviceUser = 54321

// TestRestoredFilesBelongToTheService: root restores, and the service's user has everything, wherever links lead and whatever is missing.
func TestRestoredFilesBelongToTheService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("files are given away by root")
	}
	outside := t.TempDir()
	errtest.Must(t, os.WriteFile(filepath.Join(outside, "file"), nil, 0o600))
	for name, tc := range map[string]struct {
		script  string // makes the folders below state/
		dataDir string
	}{
		"a link, as DynamicUser=yes has it": {"private/node/; node>private/node", "node"},
		"a link further up":                 {"disk/lib/node/; lib>disk/lib", "lib/node"},
		"a folder that is not there yet":    {"private/node/; node>private/node", "node/data/first"},
		"a link to nothing":                 {"private/; node>private/node", "node"},
	} {
		t.Run(name, func(t *testing.T) {
			state := t.TempDir()
			for step := range strings.SplitSeq(tc.script, "; ") {
				if link, target, is := strings.Cut(step, ">"); is {
					errtest.Must(t, os.Symlink(target, filepath.Join(state, link)))
				} else {
					errtest.Must(t, os.MkdirAll(filepath.Join(state, step), 0o755))
				}
			}
			errtest.Must(t, chownTree(state, serviceUser, serviceUser))
			dir := resolveDataDir(filepath.Join(state, tc.dataDir))
			restoreOwner, err := rememberOwner(dir)
			errtest.Must(t, err)
			errtest.Must(t, os.MkdirAll(filepath.Join(dir, "snapshots/1"), 0o700))
			errtest.Must(t, os.Symlink(outside, filepath.Join(dir, "link")))
			errtest.Must(t, os.WriteFile(filepath.Join(dir, "snapshots/1/state.bin"), nil, 0o600))
			errtest.Must(t, restoreOwner())
			if _, err := os.Stat(filepath.Join(state, tc.dataDir, "snapshots/1/state.bin")); err != nil {
				t.Error(err)
			}
			clitest.RequireOwner(t, state, serviceUser)
			clitest.RequireOwner(t, outside, 0)
		})
	}
}

// TestRemovedLinkKeepsItsFolder: somebody removed the link that systemd makes, and systemd makes it again only where nothing is.
func TestRemovedLinkKeepsItsFolder(t *testing.T) {
	state := t.TempDir()
	private := filepath.Join(state, "private", "node")
	errtest.Must(t, os.MkdirAll(private, 0o700))
	for name, want := range map[string]string{"node": private, "other": filepath.Join(state, "other")} {
		if got := resolveDataDir(filepath.Join(state, name)); got != want {
			t.Errorf("%s is made at %s, want %s", name, got, want)
		}
	}
}
