package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestIdentityIsMadeOnceAndKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	first, err := LoadIdentity(dir)
	errtest.Must(t, err)
	if !ValidID(first.NodeID) {
		t.Errorf("node id %q is not a UUID", first.NodeID)
	}
	again, err := LoadIdentity(dir)
	if err != nil || again != first {
		t.Errorf("identity of the same directory: %v, %v; want %v", again, err, first)
	}
	other, err := LoadIdentity(t.TempDir())
	if err != nil || other.NodeID == first.NodeID {
		t.Errorf("identity of an empty directory: %v, %v; want another than %v", other, err, first)
	}
}

func TestIdentityRefuses(t *testing.T) {
	const id = "01234567-89ab-4def-8123-456789abcdef"
	for _, tc := range []struct {
		name  string
		files map[string]string
		want  []string // in the error
	}{
		{"log gone", map[string]string{identityFile: `{"node_id":"` + id + `","has_log":true}`}, []string{logFile, "is gone", id, "with a new id"}},
		{"log gone, cluster known", map[string]string{identityFile: `{"node_id":"` + id + `","cluster_id":"c"}`}, []string{logFile, "is gone"}},
		{"identity gone", map[string]string{logFile: "x"}, []string{logFile, identityFile, "the id of the node is unknown"}},
		{"identity torn", map[string]string{identityFile: `{"node_`}, []string{identityFile, "restore the file"}},
		{"identity is no UUID", map[string]string{identityFile: `{"node_id":"node1"}`}, []string{`"node1"`, "UUID"}},
	} {
		dir := t.TempDir()
		for name, text := range tc.files {
			errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		_, err := LoadIdentity(dir)
		if err == nil {
			t.Errorf("%s: no error", tc.name)
			continue
		}
		for _, want := range append(tc.want, dir) {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: error %q does not name %q", tc.name, err, want)
			}
		}
	}
}

func TestIdentityWithLogIsLoaded(t *testing.T) {
	dir := t.TempDir()
	want := Identity{NodeID: uuid.New().String(), ClusterID: uuid.New().String(), HasLog: true}
	errtest.Must(t, SaveIdentity(dir, want))
	errtest.Must(t, os.WriteFile(filepath.Join(dir, logFile), nil, 0o600))
	if got, err := LoadIdentity(dir); err != nil || got != want {
		t.Errorf("identity = %v, %v; want %v", got, err, want)
	}
	left, err := filepath.Glob(filepath.Join(dir, "*.new-*"))
	if err != nil || len(left) > 0 {
		t.Errorf("files left behind: %v, %v", left, err)
	}
}

func TestIDHasOneSpelling(t *testing.T) {
	const id = "01234567-89ab-4def-8123-456789abcdef"
	for _, s := range []string{id, "", id[1:], strings.ToUpper(id), "{" + id + "}", "urn:uuid:" + id, strings.ReplaceAll(id, "-", "")} {
		if got := ValidID(s); got != (s == id) {
			t.Errorf("%q is valid: %v", s, got)
		}
	}
}
