package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestVerdictSaysWhyStrictFails(t *testing.T) {
	for _, tc := range []struct {
		ready  bool
		status int
		want   string
	}{{true, 0, "Nothing is wrong."}, {false, statusFound, "No fault is proven yet, but node1 is not ready."}} {
		nodes := []*adminv1.NodeStatus{{Name: "node1", Voter: true, Ready: tc.ready}}
		e := examination{overview: &adminv1.Overview{Status: &adminv1.StatusResponse{Nodes: nodes}}}
		var out strings.Builder
		errtest.Must(t, e.print(&out, false))
		if status := e.exitStatus(true); status != tc.status || !strings.HasPrefix(out.String(), tc.want) {
			t.Errorf("status %d and %q, want %d and %q", status, &out, tc.status, tc.want)
		}
	}
}

func TestTheClusterOfTheArchiveIsAskedUnlessAnotherIsNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.yaml")
	nodes := []string{"127.0.0.1:5470"}
	flag := &cli.NodesFlag{Nodes: &nodes}
	if useArchive(flag, file, false) {
		t.Error("an archive without a file")
	}
	errtest.Must(t, os.WriteFile(file, []byte("cluster: [192.0.2.1]\n"), 0o600))
	if !useArchive(flag, file, true) || nodes[0] != "127.0.0.1:5470" {
		t.Errorf("with a named cluster: %v", nodes)
	}
	if !useArchive(flag, file, false) || nodes[0] != "192.0.2.1:5470" {
		t.Errorf("without a named cluster: %v", nodes)
	}
}
