package setup

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestInitWritesKeasDatabase(t *testing.T) {
	const url = "postgres://leasehold@db1,db2:5433/kea?sslmode=verify-full"
	dir := filepath.Join(t.TempDir(), "cluster")
	if said := initCluster(t, dir, dualStack+" --ipv4 --kea-database "+url); !strings.Contains(said, "On kea, write the password of Kea's database into /etc/leasehold/database.password") {
		t.Errorf("init says:\n%s", said)
	}
	if said := initCluster(t, dir, "--kea file=192.0.2.8"); strings.Contains(said, "password") {
		t.Errorf("for a Kea with a lease file, init says:\n%s", said)
	}
	files := filesBelow(t, dir)
	for server, want := range map[string]config.Database{"kea": {URL: url, PasswordFile: "/etc/leasehold/database.password"}, "file": {}} {
		file := server + "/etc/leasehold/feed.yaml"
		c, warnings, err := config.ParseFeeder(filepath.Join(dir, file), []byte(files[file]), nil)
		if errtest.Must(t, err); len(warnings) > 0 || len(c.Sources) != 2 {
			t.Fatalf("warnings %v for:\n%s", warnings, files[file])
		}
		for _, s := range c.Sources {
			if s.Kea.Database != want || (s.Kea.Leases == "") == (want.URL == "") {
				t.Errorf("source %s: %+v, want the database %+v", s.Name, s.Kea, want)
			}
		}
	}
}

func TestInitRefusesAWrongDatabase(t *testing.T) {
	for args, want := range map[string]string{
		"--kea k=192.0.2.3 --kea-database postgres://leasehold:secret@localhost/kea": "leave out the password",
		"--kea k=192.0.2.3 --kea-database leasehold:secret@db/kea":                   "unknown kind of database",
		"--isc-dhcp k=192.0.2.3 --kea-database mysql://leasehold@localhost/kea":      "needs --kea",
		"--kea k=192.0.2.3 --kea-database mysql://leasehold@db/kea":                  "?sslmode=verify-full",
	} {
		c := InitCommand()
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		c.SetArgs(append(strings.Fields(args), "n1=192.0.2.1", "--relays=198.51.100.0/24", "--out", t.TempDir()))
		if err := c.Execute(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q and no password", args, err, want)
		}
	}
}
