package systemtest

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
)

// TestRefill deletes all leases of a real Kea. Then it restores the leases from the cluster, with the steps of docs/maintenance.md.
func TestRefill(t *testing.T) {
	l := newProofLab(t)
	for _, name := range []string{"kea", "kea6", "postgres", "postgres6"} {
		s, clients := l.site(name, 64, time.Hour), map[netip.Addr]uint32{}
		for i := 1; i <= 5; i++ {
			clients[l.newLease(s, s.nameClient(i))] = s.nameClient(i)
		}
		look := func() {
			began := time.Now().UnixMilli()
			l.await(s, "the agents have looked, and nothing is in doubt", func() (netip.Addr, bool) {
				shown, _ := l.runSources()
				return netip.Addr{}, l.showSource(s).CompleteMS > began && !strings.Contains(shown, "may have lost")
			})
		}
		look()
		for _, v := range s.servers {
			v.server.KillGroup()
			v.agent.Kill()
			v.removeLeases(t)
		}
		refill(l, s)
		for _, v := range s.servers {
			v.start(t)
			v.startAgent(t)
		}
		look()
		for i := 6; i <= 10; i++ {
			if a := l.newLease(s, s.nameClient(i)); clients[a] != 0 {
				t.Errorf("%s has given %v to a second client", name, a)
			}
		}
		for a, client := range clients {
			l.await(s, "a client renews its lease", func() (netip.Addr, bool) {
				grant, _ := s.relay.send(stepRenew, client, a, s.servers[0])
				return a, grant.address == a
			})
		}
	}
}

func refill(l *proofLab, s *proofSite) {
	v, family := s.servers[0], map[bool]int{false: 4, true: 6}[s.ipv6]
	file := v.leases
	if s.database != nil {
		file += filepath.Base(v.dir) // the name must be unique, because kea-admin copies the file to /tmp under the same name
	}
	v.host.Run("sh", "-c", `"$@" >"$0"`, file, v.binary, "export", "--kea-config", filepath.Join(v.dir, "conf"), l.clusterFlag())
	if d := s.database; d != nil {
		d.SQL(fmt.Sprint("DELETE FROM lease", family))
		v.host.Run(needs(l.t, "kea-admin", "kea-admin"), "lease-upload", "pgsql", fmt.Sprint(-family), "-i", file,
			"-h", d.Address.Addr().String(), "-P", fmt.Sprint(d.Address.Port()), "-n", "kea", "-u", "kea", "-p", leasetest.DatabasePassword)
	}
}
