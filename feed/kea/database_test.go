package kea

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestDatabase(t *testing.T) {
	for _, tc := range []struct{ config, want string }{
		{`{"Dhcp6": {}}`, ""},
		{`{"Dhcp6": {"lease-database": {"type": "memfile", "lfc-interval": 3600}}}`, ""},
		{`{"Dhcp6": {"lease-database": {"persist": true, "name": "/x", "type": "memfile",},}, }`, ""},
		{`{"Dhcp4": {"lease-database": {"type": "mysql"}}, "Dhcp6": {"hosts-database": {"type": "mysql"}}}`, ""},
		{`{"Dhcp6": {"lease-database": {"type": "memfile", "persist": "no"}}}`, ""},
		{`{"Dhcp6": {"subnet6": [], "lease-database": {"type": "memfile", "persist": false}}}`, `"persist": false: set it to true, or leave out --leases`},
		{`{"Dhcp6": {"lease-database": {"host": "db", "type": "postgresql", "port": 5432}}}`, "of the type postgresql: leave out --leases"},
		{`{"hash": "x", "Dhcp6": {"lease-database": {"type": "mysql"}}}`, "of the type mysql"},
	} {
		switch err := keaconfig.ReadDatabase(keaconfig.Plain("test", []byte(tc.config))).CheckFile(""); {
		case tc.want == "" && err != nil:
			t.Errorf("%s: %v", tc.config, err)
		case tc.want != "" && (!errors.Is(err, keaconfig.ErrOrphan) || !strings.Contains(err.Error(), tc.want)):
			t.Errorf("%s: %v, want ErrOrphan with %q", tc.config, err, tc.want)
		}
	}
}

// TestOrphanedFile: a lease file that was left behind when Kea got another database is not stated, whoever tells of the database.
func TestOrphanedFile(t *testing.T) {
	dir := t.TempDir()
	leases, config := filepath.Join(dir, "leases"), filepath.Join(dir, "kea.conf")
	for path, text := range map[string]string{
		leases: "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n" +
			"2001:db8::1,00:01,4294967295,6090391629,1,4294967295,0,1,128,0,0,,,0,,,\n",
		config: `{"Dhcp6": {"lease-database": {"type": "postgresql"}}}`,
	} {
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	for _, path := range []string{leases, filepath.Join(dir, "none")} { // where there is none, too, people are told what Kea does
		w := fileInput(leasefile.NewFollower(leasefile.FollowConfig{Path: path}), keastate.Config{ConfigFile: config})
		err := w.Read(t.Context(), make(chan struct{}), func(_ context.Context, c input.Message) error {
			t.Errorf("stated: %+v", c)
			return nil
		})
		if !errors.Is(err, keaconfig.ErrOrphan) {
			t.Errorf("%s: error %v, want ErrOrphan", path, err)
		}
	}
}

func TestHostsOfKeaAndOfTheURL(t *testing.T) {
	for _, tc := range []struct {
		keys, hosts string
		same        bool
	}{
		{`"type": "postgresql"`, "127.0.0.1", true},
		{`"type": "mysql", "host": "DB2", "port": 3306`, "db1,db2", true},
		{`"type": "postgresql", "host": "2001:db8::5"`, "[2001:db8::5]:5432", true},
		{`"type": "postgresql", "host": "db1", "port": 5433`, "db1", false},
		{`"type": "mysql", "host": "db1"`, "db2", false},
	} {
		d := keaconfig.ReadDatabase(keaconfig.Plain("test", []byte(`{"Dhcp6": {"lease-database": {`+tc.keys+`}}}`)))
		if warning := d.CompareHosts(tc.hosts); (warning == "") != tc.same {
			t.Errorf("%s and %s: %q", tc.keys, tc.hosts, warning)
		}
	}
}
