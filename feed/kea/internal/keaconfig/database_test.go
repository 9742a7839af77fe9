package keaconfig_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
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
