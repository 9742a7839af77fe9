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
	if has, known := hasWriter(path); !has || !known {
		t.Error("the server has the file open")
	}
	errtest.Must(t, os.WriteFile(path+".new", nil, 0o600))
	errtest.Must(t, os.Rename(path+".new", path))
	if has, known := hasWriter(path); has || !known {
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

func TestFindSockets(t *testing.T) {
	const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
 12: 0B00090A:0043 00000000:0000 07 00000000:00000000 00:00000000 00000000   104        0 7001
 13: 0B00090A:C043 0100007F:0043 01 00000000:00000000 00:00000000 00000000   105        0 7002
 14: 00000000000000000000000000000000:0223 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000 0 0 7003
`
	for port, want := range map[int]string{67: "104 7001", 547: "0 7003", 1: ""} {
		if got := strings.Join(append(findSockets(table, port, columnUser), findSockets(table, port, columnInode)...), " "); got != want {
			t.Errorf("port %d: user and inode %q, want %q", port, got, want)
		}
	}
}
