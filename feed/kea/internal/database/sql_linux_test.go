package database_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// sqlCase is a test against a real database server.
type sqlCase struct {
	name     string
	run      func(*sqlLab)
	programs []string // nil: all
	ipv4     bool     // it runs for DHCPv4, too
}

// sqlGroup has cases that run one by one.
type sqlGroup struct {
	name  string
	cases []sqlCase
	// shared means that the cases get one server, each time with empty lease tables, and must undo all else. Otherwise they start their own.
	shared bool
}

var (
	onPostgres = []string{leasetest.PostgreSQL}
	onMariaDB  = []string{leasetest.MariaDB}
	onBinlog   = []string{leasetest.MariaDB, leasetest.MySQL}
)

// TestSQL runs the agent against real database servers, with the schema of the installed Kea. Each server is a copy of one that is set up once.
func TestSQL(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	groups := []sqlGroup{
		{"stall", sqlStallCases, true}, {"postgres", sqlPostgresCases, true}, {"servers", sqlServerCases, false}, {"rows", sqlRowCases, true},
		{"memory", sqlMemoryCases, true}, {"binlog", sqlBinlogCases, true}, {"setup", sqlSetupCases, false}, {"kea", sqlKeaCases, true},
		{"galera", sqlGaleraCases, false},
	}
	for _, program := range []string{leasetest.PostgreSQL, leasetest.MariaDB, leasetest.MySQL} {
		t.Run(program, func(t *testing.T) {
			if program == leasetest.MySQL {
				needMySQL(t)
			}
			t.Parallel()
			original := (&leasetest.Database{Program: program}).Create(t)
			original.Stop()
			for _, g := range groups {
				g.run(t, original)
			}
		})
	}
}

func (g sqlGroup) run(t *testing.T, original *leasetest.Database) {
	cases := slices.DeleteFunc(slices.Clone(g.cases), func(c sqlCase) bool { return c.programs != nil && !slices.Contains(c.programs, original.Program) })
	if len(cases) == 0 {
		return
	}
	t.Run(g.name, func(group *testing.T) {
		group.Parallel()
		var shared *leasetest.Database
		if g.shared {
			shared = startCopy(group, original)
		}
		for _, c := range cases {
			group.Run(c.name, func(t *testing.T) { c.run(newSQLLab(t, original, shared, false)) })
			if c.ipv4 {
				group.Run(c.name+", IPv4", func(t *testing.T) { c.run(newSQLLab(t, original, shared, true)) })
			}
		}
	})
}

func needInterop(t *testing.T) {
	t.Helper()
	if os.Getenv("LEASEHOLD_INTEROP") == "" {
		t.Skip("make interop runs it, with LEASEHOLD_INTEROP")
	}
}

func needMySQL(t *testing.T) {
	t.Helper()
	needInterop(t)
	folder := os.Getenv("LEASEHOLD_MYSQL")
	if _, err := exec.LookPath(filepath.Join(folder, "mysqld")); err != nil || folder == "" {
		t.Fatal("needs MySQL: set LEASEHOLD_MYSQL to the folder that has its mysqld")
	}
}
