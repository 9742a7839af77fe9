//go:build linux

package feedtest

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/hosted"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// network4 is a cluster with sites that are served by Kea (read from its file, and from its pushes), by a pair of ISC dhcpd, and by dnsmasq.
type network4 struct {
	*testing.T
	cluster *Cluster
	asker   *asker4
	sites   []*site4
}

// TestIPv4 compares the answers of every node with what real clients hold.
func TestIPv4(t *testing.T) {
	if testing.Short() {
		t.Skip("whole processes are left out of short runs")
	}
	for _, name := range []string{"dhcpd", "dhcrelay", "dhclient", "dnsmasq", leasetest.FindKea(t).Program("kea-dhcp4")} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip("needs " + name + " (`make test-all` installs it)")
		}
	}
	t.Parallel()
	n := newNetwork4(t)
	n.grants()
	n.equal("grants")
	n.renewals()
	n.ends()
	n.equal("renewals past the relay, releases, declines and expiry")
	n.servers()
	n.cluster.Leader().Kill()
	n.equal("the leader was killed")
	n.withoutAgents()
	n.equal("the agents were started again")
	n.asker.decode(t)
}

func newNetwork4(t *testing.T) *network4 {
	lab := netlab.New(t)
	c := &Cluster{Lab: lab, Nodes: hosted.New(t, lab, program, 3), tb: t, binary: program}
	for _, node := range c.Nodes {
		text, err := os.ReadFile(node.Config)
		if err == nil {
			err = os.WriteFile(node.Config, []byte(strings.NewReplacer(`leasequery: {`, fmt.Sprintf(`leasequery: {listen_ipv4: "%v:67", `, node.Host.Addr4),
				`"::1/128"`, `"::1/128", "192.0.2.0/24"`).Replace(string(text))), 0o600)
		}
		errtest.Must(t, err)
		node.Start()
	}
	n := &network4{T: t, cluster: c, asker: &asker4{host: lab.Host("asker")}}
	var err error
	if n.asker.conn, err = n.asker.host.ListenPacket("udp4", ":67"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.asker.conn.Close() })
	n.sites = []*site4{newSite4(t, c, "pair", "203.0.113.0/26", 2), newSite4(t, c, "file", "198.51.100.0/26", 1),
		newSite4(t, c, "push", "198.51.100.64/26", 1), newSite4(t, c, "masq", "198.51.100.128/26", 1)}
	c.Start()
	n.sites[0].pair()
	n.sites[1].kea(false, n.asker.host)
	n.sites[2].kea(true, n.asker.host)
	n.sites[3].dnsmasq()
	for _, s := range n.sites {
		n.await(c.Nodes[0], query4{address: s.address(47)}, unassigned4)
	}
	return n
}

func (n *network4) await(node *Node, q query4, want string) {
	n.Helper()
	Until(n, fmt.Sprintf("%s answers %v with %s", node.Name, q, want), func(context.Context) error { return n.expect(node.Host, q, want) })
}

func (n *network4) expect(server *netlab.Host, q query4, want string) error {
	got, _, err := n.asker.ask(server, q)
	if err == nil && got != want {
		err = fmt.Errorf("%s answers %+v with %s, want %s", server.Name, q, got, want)
	}
	return err
}

// grants starts three clients at each site.
func (n *network4) grants() {
	for _, s := range n.sites {
		s.client("", 0)
		s.relayed()
		s.client("", 0)
	}
	for _, s := range n.sites {
		s.clients[0].await(1)
		s.clients[2].await(1)
	}
}

// renewals stops the relays, which would also forward what clients send by unicast, until the cluster has a renewal without option 82.
// Meanwhile a client of each site releases its address.
func (n *network4) renewals() {
	for _, s := range n.sites {
		s.relay.Kill()
	}
	stopped := time.Now()
	for _, s := range n.sites {
		c := s.clients[0]
		Until(n, c.host.Name+" renews past the relay", func(context.Context) error {
			got, age, err := n.asker.ask(n.cluster.Nodes[0].Host, query4{address: c.address})
			if err == nil && (got != c.active() || time.Duration(age+2)*time.Second > time.Since(stopped)) {
				err = fmt.Errorf("%s, %d s old", got, age)
			}
			return err
		})
	}
	for _, s := range n.sites {
		s.clients[2].release()
		s.startRelay()
	}
}

// ends has a new client of each site decline its address, and another one vanish with a short lease.
func (n *network4) ends() {
	for _, s := range n.sites {
		s.client("", 1)
		if !s.noRelayID { // dnsmasq gives no lease of less than two minutes
			s.client("send dhcp-lease-time 4;", 0)
		}
	}
	for _, s := range n.sites {
		for _, c := range s.clients[3:] {
			c.await(1)
		}
		declines := s.clients[3]
		Until(n, "a client declines", func(context.Context) error {
			if !strings.Contains(declines.process.Output(), "DHCPDECLINE") || declines.process.Running() {
				return fmt.Errorf("%s", declines.process.Output())
			}
			return nil
		})
		for _, c := range s.clients[3:] {
			c.stop()
		}
	}
}

func (c *client4) active() string { return active4(c.address, c.mac, []byte(c.id), []byte(c.info)) }

// questions returns the queries over UDP about a site, with the answers that follow from what its clients hold.
func (s *site4) questions() map[*query4]string {
	all := map[*query4]string{{address: s.address(5)}: unknown4, {remoteID: s.name}: s.clients[1].active(), {remoteID: "nobody"}: unknown4}
	byAddress := map[netip.Addr]string{s.free(): unassigned4}
	for _, c := range s.clients {
		answer := unknown4
		if c.holds {
			answer, byAddress[c.address] = c.active(), c.active()
		} else if byAddress[c.address] == "" {
			byAddress[c.address] = unassigned4
		}
		all[&query4{mac: c.mac}], all[&query4{id: c.id}] = answer, answer
	}
	for a, answer := range byAddress {
		all[&query4{address: a}] = answer
	}
	return all
}

// free is an address of the pool that no client has had.
func (s *site4) free() netip.Addr {
	a := s.address(47)
	for slices.ContainsFunc(s.clients, func(c *client4) bool { return c.address == a }) {
		a = a.Prev()
	}
	return a
}

// equal waits until every node that runs answers every type of query with what the clients hold.
func (n *network4) equal(step string) {
	n.Helper()
	begin := time.Now()
	for _, node := range n.cluster.Nodes {
		if !node.Running() {
			continue
		}
		var all []*client4
		for _, s := range n.sites {
			for q, want := range s.questions() {
				n.await(node, *q, want)
			}
			all = append(all, s.clients...)
		}
		n.bulk(node, all, "all")
		s := n.sites[slices.Index(n.cluster.Nodes, node)] // a site for each node, to save processes
		c := s.clients[1:2]
		n.bulk(node, c, "mac", c[0].mac.String())
		n.bulk(node, c, "client-id", hex.EncodeToString([]byte(c[0].id)))
		n.bulk(node, c, "remote-id", hex.EncodeToString([]byte(s.name)))
		n.bulk(node, c, "relay-id", hex.EncodeToString([]byte(s.name)))
	}
	n.Logf("equal after %v: %s", time.Since(begin).Round(10*time.Millisecond), step)
}

// bulk waits until a query over TCP finds the leases that these clients hold. That for all also finds every other address of the pools.
func (n *network4) bulk(node *Node, clients []*client4, query ...string) {
	n.Helper()
	want := map[string]string{}
	for _, c := range clients {
		if c.holds {
			want[c.address.String()] = fmt.Sprintf("%v %x", c.mac, c.info)
		}
	}
	Until(n, fmt.Sprint(node.Name, " answers ", query), func(ctx context.Context) error {
		out, err := n.cluster.command(ctx, node, append([]string{"query", "-4", "--tcp", "--json", "--server", node.Host.Addr4.String()}, query...)...)
		got, lines := map[string]string{}, 0
		for d := json.NewDecoder(bytes.NewReader(out)); err == nil && d.More(); lines++ {
			var l struct {
				Address, State, MAC string
				Info                string `json:"relay_agent_info"`
			}
			if err = d.Decode(&l); l.State == "active" {
				got[l.Address] = l.MAC + " " + l.Info
			}
		}
		if err == nil && (!maps.Equal(got, want) || query[0] == "all" && lines != 32*len(n.sites)) {
			err = fmt.Errorf("%d addresses, of which these are active: %v, want %v", lines, got, want)
		}
		return err
	})
}

// servers sends the same queries to the servers that answer them. Neither has RFC 6148. dhcpd says UNASSIGNED about a former client, and
// has option 82 only at the server of the pair that gave the lease.
func (n *network4) servers() {
	ours := len(n.asker.answers)
	defer func() { n.asker.answers = n.asker.answers[:ours] }()
	for _, s := range n.sites {
		if !s.answers {
			continue
		}
		dhcpd, asked := len(s.servers) == 2, 0
		for q, want := range s.questions() {
			if q.remoteID != "" {
				continue
			}
			asked++
			Until(n, "the servers of "+s.name+" agree", func(context.Context) (err error) {
				for _, server := range s.servers {
					if err = n.expect(server, *q, want); err == nil || dhcpd && want == unknown4 && !q.address.IsValid() && n.expect(server, *q, unassigned4) == nil {
						return nil
					}
				}
				return err
			})
		}
		n.Logf("the servers of %s agree in %d answers", s.name, asked)
	}
}

// withoutAgents kills the agents. Then nodes say nothing of free addresses, nor of those that new clients get, but still confirm what they know.
func (n *network4) withoutAgents() {
	node := n.cluster.Follower()
	for _, s := range n.sites {
		for _, a := range s.agents {
			a.Kill()
		}
	}
	for _, s := range n.sites {
		Until(n, "silence about "+s.name, func(context.Context) error {
			return errors.Join(n.expect(node.Host, query4{address: s.free()}, silence4), n.expect(node.Host, query4{address: s.clients[0].address}, s.clients[0].active()))
		})
	}
	for _, s := range n.sites[:3] { // dnsmasq would wait for its script, and lose option 82
		s.client("", 0)
	}
	for _, s := range n.sites[:3] {
		c := s.clients[len(s.clients)-1]
		c.await(1)
		n.await(node, query4{address: c.address}, silence4)
	}
	for _, s := range n.sites {
		for _, a := range s.agents {
			a.Start()
		}
	}
}
