package database_test

import (
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
)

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
