package keaconfig

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func server6(members string) *FlatConfig { return Plain("test", []byte(`{"Dhcp6": {`+members+`}}`)) }

func TestFindUnstored(t *testing.T) {
	old, recent := filepath.Join(t.TempDir(), "2.2"), filepath.Join(t.TempDir(), "3.0")
	errtest.Must(t, os.WriteFile(old, []byte("address,hwaddr_source\npool_id\n"), 0o600))
	errtest.Must(t, os.WriteFile(recent, []byte("address,hwaddr_source,pool_id\n"), 0o600))
	const subnet = `"subnet6": [{}], `
	for members, want := range map[string]struct{ known, recent string }{
		subnet:                                                              {"", cacheOf3},
		subnet + `"cache-threshold": 0.0`:                                   {},
		subnet + `"cache-threshold": .25`:                                   {cacheSet, cacheSet},
		subnet + `"cache-max-age": 30`:                                      {cacheSet, cacheSet},
		subnet + `"cache-max-age": 0, "cache-threshold": 0.25`:              {},
		subnet + `"cache-max-age": 30, "cache-threshold": 0.0`:              {},
		subnet + `"user-context": {"cache-max-age": 0}`:                     {"", cacheOf3},
		subnet + `"cache-max-age": 30, "lease-database": {"type": "mysql"}`: {},
		subnet + `"lease-database": {"type": "memfile", "persist": false}`:  {notKept, notKept},
		subnet + `"cache-max-age": 0, "server-id": {"persist": false}`:      {},
		`"cache-threshold": 0.0, "subnet6": [{}, {"cache-threshold": 0.1}]`: {cacheSet, cacheSet},
		`"cache-threshold": 0.1, "subnet6": [{"cache-threshold": 0.0}]`:     {},
		`"shared-networks": [{"subnet6": [{}], "cache-threshold": 0.0}]`:    {},
		`"shared-networks": [{"subnet6": [{}], "cache-max-age": 9}]`:        {cacheSet, cacheSet},
	} {
		text := server6(members)
		find := func(leases string, asked bool) string { return FindUnstored(text, ReadDatabase(text), leases, asked) }
		if a, b, c := find(old, false), find(recent, true), find(recent, false); a != want.known || b != want.known || c != want.recent {
			t.Errorf("%s: Kea 2.2 %q, asked %q, a later Kea %q", members, a, b, c)
		}
	}
	four := Plain("test", []byte(`{"Dhcp4": {"cache-threshold": 0.25, "subnet4": [{}]}}`))
	if got := FindUnstored(four, ReadDatabase(four), recent, false); got != "" {
		t.Errorf("DHCPv4: %s", got)
	}
}

func TestReadServerName(t *testing.T) {
	const b = `{"this-server-name": "b", "mode": "hot-standby", "peers": [{"name": "b", "role": "standby"}, {"name": "c", "role": "backup"}]},`
	for pairs, want := range map[string]feed.ServerName{
		``: {},
		b:  {Name: "b", Servers: 2},
		b + `{"this-server-name": "a", "mode": "hot-standby"}`:                                            {Name: "b", Servers: 3},
		`{"this-server-name": "a", "mode": "passive-backup"}`:                                             {},
		`{"peers": [{"role": "backup", "name": "c"}], "this-server-name": "c", "mode": "load-balancing"}`: {},
	} {
		if got := ReadServerName(server6(`"hooks-libraries": [{"parameters": [1]}, {"parameters": {"high-availability": [` + pairs + `]}}]`)); got != want {
			t.Errorf("%s: %+v, want %+v", pairs, got, want)
		}
	}
}

func TestIdentifyDatabase(t *testing.T) {
	identify := func(members, machine string) uint64 {
		return ReadDatabase(server6(`"lease-database": {"type": "mysql", ` + members + `}`)).Identify(machine)
	}
	const db = `"host": "db", `
	for members, sameInode := range map[string]bool{
		`"host": "DB", "port": 3306, "user": "b"`: true, `"host": "db2"`: false, db + `"port": 3307`: false, db + `"name": "b"`: false,
	} {
		if (identify(members, "a") == identify(db, "b")) != sameInode {
			t.Errorf("%s: want the same database: %v", members, sameInode)
		}
	}
	for _, local := range []string{``, `"host": "localhost"`, `"host": "127.0.0.2"`, `"host": "::1"`, `"host": "/run/postgresql"`} {
		if identify(local, "a") == identify(local, "b") {
			t.Errorf("%s is the same database on two machines", local)
		}
	}
	if ReadDatabase(server6(``)).Identify("a") != 0 {
		t.Error("a lease file has a number")
	}
}
