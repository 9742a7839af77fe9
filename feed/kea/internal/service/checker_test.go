package service_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestDeclinedAddressesAndDeletedSubnets follows a real Kea in each way that makes resyncs.
func TestDeclinedAddressesAndDeletedSubnets(t *testing.T) {
	slowtest.Skip(t)
	for _, way := range []string{"file and control", "file", "pages"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			k := keatest.NewKea(t, nil)
			k.Start()
			lease := func(address string, subnet, state int) map[string]any {
				return map[string]any{"ip-address": address, "duid": "00:03:00:01:02:00:00:00:00:01", "iaid": state, "subnet-id": subnet, "type": "IA_NA", "state": state,
					"valid-lft": 7200, "expire": time.Now().Unix() + 7000}
			}
			const outsideOfPool = "2001:db8:1:0:1::1"
			k.Add(lease("2001:db8:1::1", 1, 1), lease("2001:db8:1::2", 1, 1), lease(outsideOfPool, 1, 1), lease("2001:db8:2::1", 2, 0))
			config := kea.ServerConfig{Resync: 300 * time.Millisecond}
			*keatest.PollInterval(&config) = 50 * time.Millisecond
			if way != "pages" {
				config.Leases, config.KeaConfig = filepath.Join(k.Dir, "leases.csv"), filepath.Join(k.Dir, "kea-dhcp6.conf")
			}
			if way != "file" {
				config.Control = keatest.NewControl(t, control.ControlConfig{URL: k.Socket})
			}
			r := keatest.Start(t, config)
			await := func(want string) {
				t.Helper()
				resyncs := keatest.Reporter(r.Server).Resyncs.Load()
				waittest.Until(t, fmt.Sprintf("after further resyncs the source reports %q", want), func() bool {
					var got []string
					if s := r.Server.Condition().Service; s != nil {
						for _, p := range s.Problems {
							got = append(got, p.GetCode(), p.GetLink())
						}
						for _, d := range s.Declined {
							got = append(got, fmt.Sprint(d.GetAddresses(), " declined on ", d.GetLink()))
						}
					}
					return strings.Join(got, " ") == want && keatest.Reporter(r.Server).Resyncs.Load() > resyncs+2
				})
			}
			await("2 declined on 2001:db8:1::/64")
			k.Must("lease6-del", map[string]any{"ip-address": "2001:db8:1::1"}, nil)
			await("1 declined on 2001:db8:1::/64")

			reload := func(subnets ...any) {
				k.Configure(map[string]any{"subnet6": append(subnets, map[string]any{"id": 1, "subnet": "2001:db8:1::/64"})})
				k.Must("config-reload", nil, nil)
			}
			reload()
			await("subnet-gone 2001:db8:2::/64")
			reload(map[string]any{"id": 7, "subnet": "2001:db8:2::/64"})
			await("")
			reload()
			await("subnet-gone 2001:db8:2::/64")
			k.Must("lease6-del", map[string]any{"ip-address": "2001:db8:2::1"}, nil)
			await("")
		})
	}
}
