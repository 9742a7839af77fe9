package clusterfiles

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/certfolder"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// Written is what Write has done.
type Written struct {
	Dir   string   // the folder of all machines
	All   *Cluster // with what it had before
	Told  *Cluster // whose files are there now
	Begun bool     // the cluster was there before

	Agents  []Server // others whose feed.yaml has new addresses
	Renewed []string // operators whose client.yaml has new addresses
}

// Next says where to copy the files, and which ports must be open, in as few lines as the text of a terminal has room for. found reports whether
// this computer finds the address of a DNS name.
func (w *Written) Next(found func(name string) bool) string {
	var b strings.Builder
	say := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	w.byDNS(say, found)
	var machines []string
	add := func(name, address string) {
		if name != address {
			name += "=" + address
		}
		machines = append(machines, name)
	}
	for _, n := range w.Told.Nodes {
		add(n.Name, n.Address)
	}
	for _, s := range slices.Concat(w.Told.Servers, w.Agents) {
		add(s.Name, s.Address)
	}
	if slices.ContainsFunc(w.Told.Servers, func(s Server) bool { return s.Kind == Kea }) {
		say("If you have not done so yet, set store-extended-info and the hook lease_cmds in Kea's configuration (docs/kea.md).")
	}
	if len(machines) > 0 {
		begin := ""
		if !w.Begun {
			begin = "This is a new cluster. "
		}
		again := ""
		if len(w.Agents) > 0 { // the copy replaces the machine's file
			again = " (feed.yaml has new addresses: if you changed it on a machine, repeat the change here)"
		}
		say("%sThe folder %s has all files of %s%s. Copy them and the package to the machines:", begin, w.Dir, w.names(), again)
		say(`  for m in %s; do scp -r %s/${m%%%%=*}/etc leasehold_*_amd64.deb "root@[${m#*=}]:/"; done`, strings.Join(machines, " "), quoted(w.Dir))
		say("Then on each machine:")
		say("  apt install --reinstall /leasehold_*_amd64.deb    # starts the node, or beside a DHCP server the agent")
	}
	w.operators(say)
	w.ports(say)
	w.warn(say)
	return b.String()
}

// operators says where operators copy their files.
func (w *Written) operators(say func(string, ...any)) {
	operators := slices.Clone(w.Told.Operators)
	for _, o := range w.Renewed {
		if !slices.Contains(operators, o) {
			operators = append(operators, o)
		}
	}
	if len(operators) == 0 {
		return
	}
	again := ""
	if len(w.Renewed) > 0 {
		again = " (again: client.yaml has new addresses)"
	}
	say("On the computer of %s, for `leasehold status` and all other commands%s:", strings.Join(operators, ", "), again)
	how := "-r"
	if w.replaces() {
		how = "-ri"
		say("  ~/.config/leasehold has the files of another cluster. Move it away first to keep them: cp asks before it replaces one.")
	}
	for _, o := range operators {
		line := fmt.Sprintf("  mkdir -p ~/.config && cp %s %s ~/.config", how, quoted(filepath.Join(w.Dir, o, desk)))
		if len(operators) > 1 {
			line += "    # " + o
		}
		say("%s", line)
	}
}

// replaces reports whether the user who runs this has files for the commands that are not this cluster's.
func (w *Written) replaces() bool {
	home, err := os.UserHomeDir()
	if err != nil {
		return false
	}
	there := filepath.Join(home, filepath.FromSlash(desk))
	if _, err := os.Stat(there); err != nil {
		return false
	}
	const ca = certfolder.ClusterCA + certfolder.CertEnding
	theirs, _ := keyfile.ReadCertificates(filepath.Join(there, ca)) // none: the other cluster has no TLS, or its files have other names
	ours, _ := keyfile.ReadCertificates(filepath.Join(w.Dir, certificates, ca))
	return !slices.ContainsFunc(theirs, func(c *x509.Certificate) bool { return slices.ContainsFunc(ours, c.Equal) })
}

// names are those of the machines whose files are there now.
func (w *Written) names() string {
	var out []string
	for _, n := range w.Told.Nodes {
		out = append(out, n.Name)
	}
	for _, s := range slices.Concat(w.Told.Servers, w.Agents) {
		out = append(out, s.Name)
	}
	return strings.Join(out, ", ")
}

// ports says who must reach which ports of the nodes.
func (w *Written) ports(say func(string, ...any)) {
	p := ports()
	var relays, feeders []string
	for _, r := range w.All.Relays {
		relays = append(relays, r.String())
	}
	for _, s := range w.All.Servers {
		feeders = append(feeders, s.Name)
	}
	say("Ports of the nodes that must be open:")
	say("  %-31s for relays (%s)", "TCP 547, UDP 547", strings.Join(relays, ", "))
	say("  %-31s for %s", "TCP "+p["grpc"], strings.Join(append(feeders, "operators"), ", "))
	say("  %-31s for each other", fmt.Sprintf("TCP %s, %s, %s, UDP %s", p["grpc"], p["raft"], p["gossip"], p["gossip"]))
}

// byDNS names the nodes that were given without an address, which may be an oversight, and says how to give one now that the files are there.
// It warns of names that DNS does not have here; the machines may have another DNS.
func (w *Written) byDNS(say func(string, ...any), found func(name string) bool) {
	var bare, lost []string
	for _, n := range w.Told.Nodes {
		if n.Name == n.Address {
			bare = append(bare, n.Name)
		}
		if _, err := netip.ParseAddr(n.Address); err != nil && !found(n.Address) {
			lost = append(lost, n.Address)
		}
	}
	if len(bare) > 0 {
		how := fmt.Sprintf("delete the new files in %s, and run the same command again with %s=ADDRESS", w.Dir, bare[0])
		if w.Begun { // it has the keys of machines that run
			how = fmt.Sprintf("write it into %s, delete %s, and type leasehold init --out %s", filepath.Join(w.Dir, memory), filepath.Join(w.Dir, bare[0]), w.Dir)
		}
		say("%s: no address was given, so all machines will look up the name by DNS. To give an address instead, %s.", strings.Join(bare, ", "), how)
	}
	if len(lost) > 0 {
		say("WARNING: this computer does not find %s by DNS. All machines of the cluster must find it.", strings.Join(lost, ", "))
	}
}

// warn says what deserves a thought.
func (w *Written) warn(say func(string, ...any)) {
	if n := len(w.All.Nodes); n%2 == 0 && len(w.Told.Nodes) > 0 {
		say("%d nodes are no safer than %d: use an odd number.", n, n-1)
	}
	for _, n := range w.Told.Nodes {
		if i := slices.IndexFunc(w.All.Servers, func(s Server) bool { return s.Address == n.Address }); i >= 0 {
			say("%s answers relays over TCP alone, because %s has UDP port 547 of that machine.", n.Name, w.All.Servers[i].Name)
		}
	}
	for _, server := range w.Told.Servers {
		for _, n := range w.All.Nodes {
			if n.Address == server.Address && !slices.Contains(w.Told.Nodes, n) { // whose files were there
				say("%s and %s have the same address. If that is right, set udp.enabled: false in /etc/leasehold/leasehold.yaml there: %s has UDP port 547.", server.Name, n.Name, server.Name)
			}
		}
	}
	if first := w.All.Nodes[0]; w.Begun && w.All.Founders == 1 && len(w.Told.Nodes) < len(w.All.Nodes) && slices.Contains(w.Told.Nodes, first) {
		say("If this cluster has never started, set cluster.bootstrap_expect to 1 in %s.", filepath.Join(w.Dir, first.Name, nodeFile))
	}
	if !w.Begun {
		say("Whoever has %s can pose as a node: do not copy it to the nodes.", filepath.Join(w.Dir, certificates, "cluster-ca.key"))
	}
}

// quoted is a path as a shell takes it.
func quoted(path string) string {
	if strings.Trim(path, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-") == "" {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
