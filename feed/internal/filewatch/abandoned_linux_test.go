package filewatch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestNoWriter(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leases")
	server, err := os.Create(path)
	errtest.Must(t, err)
	defer server.Close()
	if hasNoWriter(path) {
		t.Error("the server has the file open")
	}
	errtest.Must(t, os.WriteFile(path+".new", nil, 0o600))
	errtest.Must(t, os.Rename(path+".new", path))
	if !hasNoWriter(path) {
		t.Error("the server has only the old file open")
	}
}

func TestRunsHere(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	errtest.Must(t, err)
	if !runsHere(strings.TrimSpace(string(name))) || runsHere("no-such-program") {
		t.Error("only the name of this process must be found")
	}
}

func TestServerSocket(t *testing.T) {
	for line, want := range map[string]bool{" 12: 0B00090A:0043 00000000:0000 07": true, " 12: 0B00090A:C043 0100007F:0043 01": false} {
		if serverSocket.MatchString("  sl  local_address\n"+line) != want {
			t.Errorf("%q: want %v", line, want)
		}
	}
}
