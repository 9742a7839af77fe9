//go:build linux

package feedtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// postgres is PostgreSQL's programs, and the folder of a server.
type postgres struct {
	tb       testing.TB
	bin, dir string
}

// Postgres starts a PostgreSQL server on a host with an empty database for a Kea there, and gives that Kea's "lease-database". Kea 2.2
// keeps addresses as text there and lists them in its order, by the rules of a locale of ICU. The test is skipped where there is no PostgreSQL.
func Postgres(tb testing.TB, host *netlab.Host, locale string) map[string]any {
	tb.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is good
	if len(found) == 0 {
		tb.Skip("needs PostgreSQL (Debian package postgresql)")
	}
	dir, err := os.MkdirTemp("", "postgres") // short: a socket's path has at most 107 octets
	errtest.Must(tb, err)
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("remove PostgreSQL's folder: %v", err)
		}
	})
	p := &postgres{tb, slices.Max(found), dir}
	p.run(exec.Command("chown", "postgres:", dir))
	p.run(p.command("initdb", "--pgdata", "data", "--auth", "trust", "--encoding", "UTF8", "--locale", "C", "--locale-provider", "icu", "--icu-locale", locale))
	server := host.StartCmd(p.as([]string{"--pdeathsig", "SIGKILL"}, "postgres", "-D", "data", "-k", dir, "-c", "listen_addresses=")) // a new user forgets the signal
	tb.Cleanup(func() { server.Stop(Patience) })
	Until(tb, "PostgreSQL answers", func(context.Context) error {
		if !server.Running() {
			return &neverError{fmt.Errorf("it ended: %w:\n%s", server.Err(), server.Output())}
		}
		return p.command("pg_isready", "--host", dir).Run()
	})
	p.run(p.command("createdb", "--host", dir, "kea"))
	p.run(exec.Command("psql", "--host", dir, "--username", "postgres", "--dbname", "kea", "--set", "ON_ERROR_STOP=1", "--quiet", "--file", leasetest.FindKea(tb).Schema("pgsql")))
	return map[string]any{"type": "postgresql", "host": dir, "name": "kea", "user": "postgres"}
}

// command is one of PostgreSQL's programs in the folder, as a user of its own: it refuses to be root.
func (p *postgres) command(program string, args ...string) *exec.Cmd {
	return p.as(nil, program, args...)
}

// as is command with more options of setpriv.
func (p *postgres) as(options []string, program string, args ...string) *exec.Cmd {
	options = append(options, "--reuid", "postgres", "--regid", "postgres", "--clear-groups", filepath.Join(p.bin, program))
	cmd := exec.Command("setpriv", append(options, args...)...)
	cmd.Dir = p.dir
	return cmd
}

func (p *postgres) run(cmd *exec.Cmd) {
	p.tb.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		p.tb.Fatalf("%v: %v: %s", cmd, err, out)
	}
}
