package clusterfiles

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/shell"
)

// Written is what Write has done.
type Written struct {
	Dir   string   // the folder of all machines
	All   *Cluster // the whole cluster, including what earlier runs added
	Begun bool     // the cluster was there before

	GotIPv4          bool // the cluster existed without IPv4, and this run has added IPv4
	GotSubscriptions bool // likewise

	New       *Cluster // the machines and users that need all files
	Rewritten *Cluster // the part of New whose former files were deleted
	Keys      *Cluster // the machines and users that need only certificates and keys
	Lists     *Cluster // the machines and users whose list of nodes is out of date

	Successors []string // the files of the certificates that have replaced others
	Unchanged  bool     // this run has written nothing, and Keys holds the arguments of Write
}

// printer is a function that appends one formatted line to the instructions for the user.
type printer func(format string, args ...any)

// Next returns brief instructions: where to copy the files, and which ports must be open. found reports whether this computer can resolve a
// DNS name.
func (w *Written) Next(found func(name string) bool) string {
	var b strings.Builder
	say := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	w.printDNSNotes(say, found)
	w.printInstall(say)
	w.printRenewal(say)
	w.printOperators(say)
	w.printReaders(say)
	w.printNodeLists(say)
	w.printIPv4(say)
	if w.GotSubscriptions {
		say("On the nodes that are installed already, /%s needs the line `active: {enabled: true, insecure: true}`. Restart one node after the other.", nodeFile)
	}
	if len(w.New.Nodes)+len(w.New.Servers)+len(w.New.Readers) > 0 {
		w.printPorts(say)
	}
	w.printWarnings(say)
	return b.String()
}

// machines formats the nodes and DHCP servers in two ways. names is a list for people to read. words has a quoted NAME=ADDRESS for each machine,
// for a shell loop.
func (c *Cluster) machines() (names, words string) {
	var list, quoted []string
	add := func(name, address string) {
		list = append(list, name)
		word := shell.Word(name)
		if name != address {
			word += "=" + shell.Word(address)
		}
		quoted = append(quoted, word)
	}
	for _, n := range c.Nodes {
		add(n.Name, n.Address)
	}
	for _, s := range c.Servers {
		add(s.Name, s.Address)
	}
	return strings.Join(list, ", "), strings.Join(quoted, " ")
}

// printInstall explains how new machines get their files.
func (w *Written) printInstall(say printer) {
	names, words := w.New.machines()
	if names == "" {
		return
	}
	if slices.ContainsFunc(w.New.Servers, func(s Server) bool { return s.Kind == Kea }) {
		say("If you have not done so yet, set store-extended-info, cache-max-age and the hook lease_cmds in Kea's configuration (docs/kea.md).")
	}
	if again, _ := w.Rewritten.machines(); again != "" {
		say("If %s still has a configuration with changes of yours, make these changes in %s first: the copy replaces it.", again, w.Dir)
	}
	begin := ""
	if !w.Begun {
		begin = "This is a new cluster. "
	}
	say("%sThe folder %s has all files of %s. Copy them and the package to the machines:", begin, w.Dir, names)
	say(`  for m in %s; do scp -r %s/${m%%%%=*}/etc leasehold_*_amd64.deb "root@[${m#*=}]:/"; done`, words, shell.Word(w.Dir))
	say("Then on each machine:")
	say("  apt install --reinstall /leasehold_*_amd64.deb    # starts the node, or beside a DHCP server the agent")
	w.printDatabase(say)
}

// printRenewal explains how installed machines get new certificates and keys.
func (w *Written) printRenewal(say printer) {
	if w.Unchanged {
		say("Nothing has changed. For a machine that has no files yet, see docs/install.md.")
	}
	if names, words := w.Keys.machines(); names != "" {
		say("Copy only certificates and keys to %s, so that the configuration there stays. They are read within 10 seconds:", names)
		say(`  for m in %s; do scp -r %s/${m%%%%=*}/%s/*-tls "root@[${m#*=}]:/%s/"; done`, words, shell.Word(w.Dir), shell.Word(etc), shell.Word(etc))
	}
	if len(w.Successors) > 0 {
		say("A former certificate stays valid until it expires. To end it when the new one is in use: leasehold tls revoke --before FILE (%s)", strings.Join(w.Successors, ", "))
	}
}

// printOperators explains where operators and support users copy their files.
func (w *Written) printOperators(say printer) {
	operators := slices.Concat(w.New.commandUsers(), w.Keys.commandUsers())
	if len(operators) == 0 {
		return
	}
	say("On the computer of %s, for `leasehold status` and all other commands:", strings.Join(operators, ", "))
	replaces := w.userHasOtherCluster()
	if replaces {
		say("  ~/.config/leasehold has the files of another cluster. Move it away first to keep them: cp asks before it replaces one.")
	}
	for i, o := range operators {
		from, how := filepath.Join(w.Dir, o, userConfigDir), "-r"
		if replaces || slices.Contains(w.Rewritten.commandUsers(), o) {
			how = "-ri"
		}
		line := shell.Command("  mkdir -p ~/.config && cp "+how+" %s ~/.config", from)
		if i >= len(w.New.commandUsers()) {
			line = shell.Command("  cp "+how+" %s/*.pem %s/*.key ~/%s/", from, from, userConfigDir)
		}
		if len(operators) > 1 {
			line += "    # " + o
		}
		say("%s", line)
	}
}

// printReaders explains what Prometheus needs.
func (w *Written) printReaders(say printer) {
	for i, r := range slices.Concat(w.New.Readers, w.Keys.Readers) {
		job := ""
		if i < len(w.New.Readers) {
			job = ", and add the jobs in " + scrapeFile + " to prometheus.yml (docs/monitoring.md)"
		}
		say("For Prometheus, copy the files in %s to /etc/prometheus/leasehold, let its user read them%s.", filepath.Join(w.Dir, r), job)
	}
	if len(w.New.Readers) == 0 {
		return
	}
	added := w.New.names()
	running := w.All.filter(func(name string) bool { return added[name] == "" })
	if nodes, _ := (&Cluster{Nodes: running.Nodes}).machines(); nodes != "" {
		say("On %s, /%s needs the line `http: {listen: %s}`. If you add it, restart the node.", nodes, nodeFile, wildcardEndpoint("http"))
	}
	if agents, _ := (&Cluster{Servers: running.Servers}).machines(); agents != "" {
		say("On %s, /%s needs the line `http: {listen: %s}`. If you add it, restart leasehold-feed.", agents, agentFile, agentEndpoint("::"))
	}
}

// printNodeLists prints the configuration line with the current nodes. Users edit that line by hand, because a copy of the file would undo
// their other changes.
func (w *Written) printNodeLists(say printer) {
	var files []string
	if agents, _ := w.Lists.machines(); agents != "" {
		files = append(files, fmt.Sprintf("/%s on %s (then restart leasehold-feed)", agentFile, agents))
	}
	if len(w.Lists.commandUsers()) > 0 {
		files = append(files, fmt.Sprintf("~/%s of %s", clientFile, strings.Join(w.Lists.commandUsers(), ", ")))
	}
	if len(files) > 0 {
		say("Agents and commands work as long as they reach one node that they know. So that they know all, change this line in %s:", strings.Join(files, ", and in "))
		say("  cluster: %s", addresses(w.All.Nodes))
	}
	for _, r := range w.Lists.Readers {
		say("%s has new targets for Prometheus.", filepath.Join(w.Dir, r, scrapeFile))
	}
}

// userHasOtherCluster reports whether the current user's ~/.config/leasehold belongs to another cluster.
func (w *Written) userHasOtherCluster() bool {
	home, err := os.UserHomeDir()
	if err != nil {
		return false
	}
	there := filepath.Join(home, filepath.FromSlash(userConfigDir))
	if _, err := os.Stat(there); err != nil {
		return false
	}
	const ca = certfolder.ClusterCA + certfolder.CertEnding
	theirs, _ := keyfile.ReadCertificates(filepath.Join(there, ca)) // empty if the other cluster has no TLS, or its files have other names
	ours, _ := keyfile.ReadCertificates(filepath.Join(w.Dir, certificateDir, ca))
	return !slices.ContainsFunc(theirs, func(c *x509.Certificate) bool { return slices.ContainsFunc(ours, c.Equal) })
}

// printPorts lists the ports that must be open, and for whom.
func (w *Written) printPorts(say printer) {
	p := ports()
	var relays, feeders []string
	for _, r := range w.All.Relays {
		relays = append(relays, r.String())
	}
	if w.Begun {
		relays = append(relays, "and those added since")
	}
	for _, s := range w.All.Servers {
		feeders = append(feeders, s.Name)
	}
	say("Ports of the nodes that must be open:")
	leasequery := "TCP 547, UDP 547"
	if w.All.IPv4 {
		leasequery = "TCP and UDP 547 and 67"
	}
	say("  %-31s for relays (%s)", leasequery, strings.Join(relays, ", "))
	say("  %-31s for %s", "TCP "+p["grpc"], strings.Join(append(feeders, "operators"), ", "))
	say("  %-31s for each other", fmt.Sprintf("TCP %s, %s, %s, UDP %s", p["grpc"], p["raft"], p["gossip"], p["gossip"]))
	if len(w.All.Readers) > 0 {
		say("  %-31s for %s", "TCP "+p["http"], strings.Join(w.All.Readers, ", "))
		if len(w.All.Servers) > 0 {
			say("  %-31s for %s alone: it has no TLS", "TCP "+agentPort()+" of the DHCP servers", strings.Join(w.All.Readers, ", "))
		}
	}
}

// printDNSNotes lists the nodes that were given without an address, because the user may have forgotten it. It explains how to add the address. It
// also warns of names that this computer cannot resolve. Such a name is not an error, because the machines may use another DNS server.
func (w *Written) printDNSNotes(say printer, found func(name string) bool) {
	var bare, lost []string
	for _, n := range w.New.Nodes {
		if n.Name == n.Address {
			bare = append(bare, n.Name)
		}
		if _, err := netip.ParseAddr(n.Address); err != nil && !found(n.Address) {
			lost = append(lost, n.Address)
		}
	}
	if len(bare) > 0 {
		how := fmt.Sprintf("delete the new files in %s, and run the same command again with %s=ADDRESS", w.Dir, bare[0])
		if w.Begun { // the folder has the keys of running machines, so it must stay
			how = fmt.Sprintf("write it into %s, delete %s, and type leasehold init --out %s", filepath.Join(w.Dir, clusterFile), filepath.Join(w.Dir, bare[0]), shell.Word(w.Dir))
		}
		say("%s: no address was given, so all machines will look up the name by DNS. To give an address instead, %s.", strings.Join(bare, ", "), how)
	}
	if len(lost) > 0 {
		say("WARNING: this computer does not find %s by DNS. All machines of the cluster must find it.", strings.Join(lost, ", "))
	}
}

// printWarnings prints the risks and conflicts of this configuration.
func (w *Written) printWarnings(say printer) {
	if !w.All.RelaysInPolicy && len(w.New.Nodes) > 0 {
		say("New nodes get the first day's relays in their files. After `leasehold policy import`, set relays_in_policy: true in %s to end this.", filepath.Join(w.Dir, clusterFile))
	}
	if n := len(w.All.voters()); n%2 == 0 && len(w.New.voters()) > 0 {
		say("%d nodes are no safer than %d: use an odd number.", n, n-1)
	}
	for _, n := range w.New.Nodes {
		if i := slices.IndexFunc(w.All.Servers, func(s Server) bool { return s.Address == n.Address }); i >= 0 {
			say("%s answers relays over TCP alone, because %s has UDP port 547 of that machine.", n.Name, w.All.Servers[i].Name)
		}
	}
	for _, server := range w.New.Servers {
		for _, n := range w.All.Nodes {
			if n.Address == server.Address && !slices.Contains(w.New.Nodes, n) { // an earlier run wrote this node's files
				say("%s and %s have the same address. If that is right, set udp.enabled: false in /etc/leasehold/leasehold.yaml there: %s has UDP port 547.", server.Name, n.Name, server.Name)
			}
		}
	}
	first := w.All.voters()[0]
	soleFounderIsNew := w.All.Founders == 1 && slices.Contains(w.New.Nodes, first)
	if w.Begun && soleFounderIsNew && len(w.New.Nodes) < len(w.All.Nodes) {
		say("If this cluster has never started, set cluster.bootstrap_expect to 1 in %s.", filepath.Join(w.Dir, first.Name, nodeFile))
	}
	if !w.Begun {
		say("Whoever has %s can pose as a node: do not copy it to the nodes.", filepath.Join(w.Dir, certificateDir, "cluster-ca.key"))
	}
}
