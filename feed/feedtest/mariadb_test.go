//go:build linux

package feedtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// MariaDB starts a MariaDB server on a host with an empty database for a Kea there, and gives that Kea's "lease-database".
func MariaDB(tb testing.TB, host *netlab.Host) map[string]any {
	tb.Helper()
	if _, err := exec.LookPath("mariadbd"); err != nil {
		tb.Fatal("needs MariaDB (Debian package mariadb-server)")
	}
	dir := tb.TempDir()
	socket := filepath.Join(dir, "s")
	options := []string{"--no-defaults", "--user=root", "--datadir=" + filepath.Join(dir, "data"), "--tmpdir=" + dir, "--innodb-log-file-size=8M"}
	run := func(cmd *exec.Cmd) {
		tb.Helper()
		if out, err := cmd.CombinedOutput(); err != nil {
			tb.Fatalf("%v: %v: %s", cmd, err, out)
		}
	}
	sql := func(statements string) *exec.Cmd {
		return exec.Command("mariadb", "--no-defaults", "--socket", socket, "--execute", statements)
	}
	run(exec.Command("mariadb-install-db", append(options, "--skip-test-db")...))
	server := host.Start("mariadbd", append(options, "--socket="+socket, "--bind-address=127.0.0.1", "--skip-name-resolve")...)
	tb.Cleanup(func() { server.Stop(Patience) })
	Until(tb, "MariaDB answers", func(context.Context) error {
		if !server.Running() {
			return &neverError{fmt.Errorf("it ended: %w:\n%s", server.Err(), server.Output())}
		}
		return sql("SELECT 1").Run()
	})
	run(sql("CREATE DATABASE kea; GRANT ALL ON kea.* TO kea@'127.0.0.1' IDENTIFIED BY 'for this test'"))
	run(sql("USE kea;\nSOURCE " + leasetest.FindKea(tb).Schema("mysql")))
	return map[string]any{"type": "mysql", "host": "127.0.0.1", "name": "kea", "user": "kea", "password": "for this test"}
}

// interop skips a test that only `make interop` runs.
func interop(t *testing.T) {
	t.Helper()
	if os.Getenv("LEASEHOLD_INTEROP") == "" {
		t.Skip("make interop runs it, with LEASEHOLD_INTEROP")
	}
}

// TestMariaDB has a Kea whose leases are in MariaDB.
func TestMariaDB(t *testing.T) {
	interop(t)
	t.Parallel()
	s := newScene(t, func(kea *netlab.Host) KeaConfig {
		c := pushed(kea)
		c.Threads, c.Database = 8, MariaDB(t, kea)
		return c
	}, pushAndPull(3*time.Second))
	n := leases(t, 300) / 2
	s.leases(n)
	s.operator()
	s.restarts(n / 10)
	s.calm()
}
