package systemtest

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestKeaThatGivesNoLeasesIsFound keeps a real Kea of each family from giving leases, in several ways at once, and then mends them.
func TestKeaThatGivesNoLeasesIsFound(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"kea", "kea6"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			h := newProofHistory(newProofLab(t))
			s := h.site(kind, 4, time.Hour)
			v := s.servers[0]
			h.heal()
			h.newLease(s, s.nameClient(0))

			var said string
			defer func() {
				if t.Failed() {
					t.Logf("doctor said at last:\n%s", said)
				}
			}()
			await := func(meanwhile func(), there bool, parts ...string) {
				t.Helper()
				clitest.Until(t, clitest.Deadline(t, 2*time.Minute), fmt.Sprintf("it is %t that doctor says %q", there, parts), func() bool {
					meanwhile()
					said, _ = h.relay.TryRun(clitest.Binary(t), "doctor", h.clusterFlag()) // its status says how bad the findings are
					return !slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(said, part) != there })
				})
			}
			idle := func() {}
			config := v.command[len(v.command)-1]
			original, err := os.ReadFile(config)
			errtest.Must(t, err)
			restart := func(oldNew ...string) {
				v.stop()
				errtest.Must(t, os.WriteFile(config, []byte(strings.NewReplacer(oldNew...).Replace(string(original))), 0o600))
				v.start(t)
			}
			h.stopAgent(v)
			v.feed = append(v.feed, "--control", "unix:"+v.dir+"/socket")
			v.startAgent(t)

			// What is free is reserved, so the cluster's count shows room.
			link, reserved := s.link.String()+"/64", []string{}
			for i := 1; i < 4; i++ {
				if s.ipv6 {
					reserved = append(reserved, fmt.Sprintf(`{"duid": "00:03:00:01:00:00:00:00:00:0%d", "prefixes": ["2001:db8:4%x00:%[1]d00::/56"]}`, i, s.number))
				} else {
					reserved = append(reserved, fmt.Sprintf(`{"hw-address": "00:00:00:00:00:0%d", "ip-address": "%v"}`, i, s.pool[i]))
				}
			}
			if !s.ipv6 {
				used, _ := s.subnets()
				link = used.String() + "/17"
			}
			restart(`{"id": 1, `, `{"id": 1, "reservations": [`+strings.Join(reserved, ", ")+`], `,
				`"lfc-interval": 20`, `"lfc-interval": 0`) // kea-lfc outlives Kea, and would rename the files while they are copied below
			ask := func() { s.relay.send(stepDiscover, s.nameClient(1), netip.Addr{}, v) }
			await(ask, true, "turns clients away on the link "+link+" [pool-exhausted]")
			if !s.ipv6 {
				for _, a := range s.pool[1:] {
					_, err := v.callKea("lease4-add", fmt.Sprintf(`"ip-address": "%v", "hw-address": "00:00:00:00:00:09", "state": 1`, a))
					errtest.Must(t, err)
				}
				await(idle, true, "has no IPv4 addresses left [pool-full]", "3 declined", "decline-probation-period")
			}

			// The lease file moves to a small disk, which fills. Kea loses its subnet, and waits for an interface.
			disk := t.TempDir()
			errtest.Must(t, syscall.Mount("leases", disk, "tmpfs", 0, "size=2m"))
			t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
			v.stop()
			h.stopAgent(v)
			v.host.Run("sh", "-ec", `chmod 750 "$1"; cp "$0"* "$1"; ip link add port0 type veth peer name port1`, v.leases, disk)
			moved := filepath.Join(disk, filepath.Base(v.leases))
			v.feed[slices.Index(v.feed, v.leases)], v.env = moved, append(v.env, "KEA_DHCP_DATA_DIR="+disk)
			errtest.Must(t, os.WriteFile(filepath.Join(disk, "filler"), make([]byte, 3<<19), 0o600))
			restart(v.leases, moved, `"interfaces": [`, `"interfaces": ["port0", `, `{"id": 1, `, `{"id": 9, `, link, strings.NewReplacer("100.", "10.", "db8:", "db8:f:").Replace(link),
				`"pool": "100.65.0.2 - 100.65.0.5"`, `"pool": "10.65.0.2/32"`, `"2001:db8:4`, `"2001:db8:5`)
			v.startAgent(t)
			all := []string{"[server-no-socket]", "the interface port0 is down", "[server-disk-full]", "[subnet-gone]"}
			await(idle, true, all...)

			errtest.Must(t, os.Remove(filepath.Join(disk, "filler")))
			v.host.Run("sh", "-ec", "ip address add 198.51.100.1/24 dev port0; ip link set port0 up; ip link set port1 up")
			await(idle, false, all[:3]...)
			restart(v.leases, moved)
			await(idle, false, "[subnet-gone]", "[pool-exhausted]", "[source-unreadable]")
		})
	}
}
