package clusterfiles

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// certificateDir is the folder with the cluster's authority, and with all certificates that it has signed.
const certificateDir = "cluster-tls"

// Where files go, below the folder of a machine or of an operator.
const (
	etc           = "etc/leasehold"
	userConfigDir = ".config/leasehold"
	feedTLS       = etc + "/feed-tls" // an agent's certificates; a node may be on the same machine
	nodeTLS       = etc + "/" + certificateDir

	nodeFile   = etc + "/leasehold.yaml"
	policyFile = etc + "/first-policy.yaml"
	agentFile  = etc + "/feed.yaml"
	userFile   = "etc/systemd/system/leasehold-feed.service.d/user.conf"
	clientFile = userConfigDir + "/client.yaml"
	scrapeFile = "scrape.yaml"
)

// writer writes the files of one run into the output folder.
type writer struct {
	*Cluster
	dir      string
	keys     certfolder.Folder
	fresh    bool // whether the cluster counts as new: no node has a folder, or the first run has not finished
	addsIPv4 bool // the cluster existed without IPv4, and this run adds IPv4

	// The keys of these maps are the names of machines and users.
	known      map[string]string // the names that were in cluster.yaml before this run
	configured map[string]bool   // the names that got a configuration in this run
	renewed    map[string]bool   // the names that got a new certificate or key in this run

	successors []string // paths of the new certificates that have replaced older certificates in this run
}

// Write adds the machines and users in requested to the cluster in dir, and writes their files. If requested is empty, it writes the missing
// files of the whole cluster. The result says what the user must do next.
func Write(dir string, requested *Cluster) (*Written, error) {
	all, err := load(dir)
	if err != nil {
		return nil, err
	}
	had, known := len(all.Nodes), all.names()
	begun := had > 0
	if len(all.Operators) == 0 && len(requested.Operators) == 0 {
		requested.Operators = []string{Operator}
	}
	if begun && requested.empty() {
		requested.Nodes, requested.Servers, requested.Operators, requested.Support, requested.Readers = all.Nodes, all.Servers, all.Operators, all.Support, all.Readers
	}
	addsIPv4, addsSubscriptions := begun && requested.IPv4 && !all.IPv4, begun && requested.Subscriptions && !all.Subscriptions
	if err := all.add(requested, dir); err != nil {
		return nil, err
	}
	if addsIPv4 {
		requested.Servers = all.Servers
	}
	w := writer{
		Cluster: &all, dir: dir, keys: certfolder.Folder(filepath.Join(dir, certificateDir)), fresh: !begun || len(all.withoutFolder(dir).Nodes) == len(all.Nodes),
		addsIPv4: addsIPv4, known: known, configured: map[string]bool{}, renewed: map[string]bool{},
	}
	if !begun { // cluster.yaml may have been lost, so the existing files decide
		all.RelaysInPolicy = !slices.ContainsFunc(all.Nodes, func(n Node) bool {
			return exists(w.configPath(n.Name, nodeFile)) && !exists(w.configPath(n.Name, policyFile))
		})
	} else if err := w.checkNoStaleFiles(all.Nodes[had:]); err != nil {
		return nil, err
	}
	if err := w.keys.EnsureAuthority(all.Name); err != nil {
		return nil, err
	}
	if _, err := w.keys.NewGossipKeys(); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	agents, users, err := w.updateAddresses(requested.Nodes, begun)
	if err != nil {
		return nil, err
	}
	lists := all.filter(func(name string) bool { return slices.Contains(users, name) })
	lists.Servers = agents
	if err := w.writeFolders(requested, lists); err != nil {
		return nil, err
	}
	isNew := func(name string) bool { return known[name] == "" || w.configured[name] }
	out := &Written{
		Dir: dir, All: &all, Begun: begun, GotIPv4: addsIPv4, GotSubscriptions: addsSubscriptions, New: all.filter(isNew), Successors: w.successors,
		Rewritten: all.filter(func(name string) bool { return known[name] != "" && w.configured[name] }),
		Keys:      all.filter(func(name string) bool { return w.renewed[name] && !isNew(name) }),
		Lists:     lists.filter(func(name string) bool { return !isNew(name) }),
	}
	if !addsIPv4 && out.New.empty() && out.Keys.empty() && out.Lists.empty() { // nothing has changed, so repeat the instructions
		out.Keys, out.Unchanged = requested, true
	}
	return out, all.save(dir) // saved last, so that the same command can continue after an error
}

// writeFolders writes the folders of the machines and users in requested and in lists. lists holds the agents and users whose list of nodes has
// changed. writeFolders also writes the folders of all readers, and adds a reader to lists if its file has changed.
func (w *writer) writeFolders(requested, lists *Cluster) error {
	for _, n := range requested.Nodes {
		if err := w.writeNode(n); err != nil {
			return fmt.Errorf("write the files of %s: %w", n.Name, err)
		}
	}
	for _, s := range slices.Concat(requested.Servers, lists.Servers) {
		if err := w.writeServer(s); err != nil {
			return fmt.Errorf("write the files of %s: %w", s.Name, err)
		}
	}
	for _, o := range slices.Concat(requested.commandUsers(), lists.commandUsers()) {
		if err := w.writeCommandUser(o); err != nil {
			return fmt.Errorf("write the files of %s: %w", o, err)
		}
	}
	for _, r := range w.Readers {
		changed, err := w.writeReader(r)
		if err != nil {
			return fmt.Errorf("write the files of the reader %s: %w", r, err)
		}
		if changed {
			lists.Readers = append(lists.Readers, r)
		}
	}
	return nil
}

// withoutFolder returns the machines and users that have no folder in dir. A user deletes a folder to get new files.
func (c *Cluster) withoutFolder(dir string) *Cluster {
	return c.filter(func(name string) bool { return !exists(filepath.Join(dir, name)) })
}

// exists reports whether a file exists, even if it cannot be read.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// hosts returns the address and the name of a node for its certificate. Prometheus checks these names.
func (n Node) hosts() []string { return slices.Compact([]string{n.Address, n.Name}) }

func (w *writer) writeNode(n Node) error {
	if err := w.writeCertificate(n.Name, nodeTLS, mtls.Identity{Role: mtls.Node, Name: n.Name}, n.hosts()...); err != nil {
		return err
	}
	keys, err := os.ReadFile(filepath.Join(string(w.keys), certfolder.GossipKeys))
	if err == nil {
		err = w.installCredential(n.Name, nodeTLS+"/"+certfolder.GossipKeys, keys, 0o600)
	}
	if err != nil {
		return err
	}
	// A configuration that was written before the policy existed has no first_policy key, and needs no policy file.
	if text, err := os.ReadFile(w.configPath(n.Name, nodeFile)); w.RelaysInPolicy && (err != nil || bytes.Contains(text, []byte("first_policy"))) { // every node gets the policy, because any of them may be the first leader
		if err := w.render(n.Name, policyFile, "policy.yaml.tmpl", w.Cluster, nil); err != nil {
			return err
		}
	}
	return w.render(n.Name, nodeFile, "node.yaml.tmpl", w.nodeData(n), func(path string, text []byte) error {
		_, _, err := config.Parse(path, text, nil)
		return err
	})
}

// nodeData returns the template data for a node's configuration, and decides whether the node gets bootstrap_expect. Only founders, the nodes that
// bootstrap the cluster, get it. A single founder gets it only while the cluster is new, because later it could bootstrap a second cluster from an
// empty disk. Several founders always get it: a cluster that has not started yet needs them all, and one of them cannot bootstrap alone.
func (w *writer) nodeData(n Node) nodeData {
	data := nodeData{Cluster: w.Cluster, Node: n, Beside: w.serverOnMachine(n)}
	if !n.NonVoter && slices.Index(w.voters(), n) < w.Founders && (w.fresh || w.Founders > 1) {
		data.Expect = w.Founders
	}
	return data
}

func (w *writer) writeServer(s Server) error {
	holder := mtls.Identity{Role: mtls.Feeder, Name: s.Name, Sources: []string{s.Source}}
	if w.IPv4 {
		holder.Sources = append(holder.Sources, s.Source4())
	}
	if w.addsIPv4 && exists(w.keys.Files(s.Name).Certificate) {
		if _, _, err := w.keys.Issue(certfolder.Order{Holder: holder, Base: s.Name, Valid: certfolder.MemberDays * 24 * time.Hour, Renew: true}); err != nil {
			return err
		}
	}
	if err := w.writeCertificate(s.Name, feedTLS, holder); err != nil {
		return err
	}
	data := serverData{Cluster: w.Cluster, Server: s}
	err := w.render(s.Name, agentFile, "feed.yaml.tmpl", data, func(path string, text []byte) error {
		_, _, err := config.ParseFeeder(path, text, nil)
		return err
	})
	if err != nil || s.Kind == Kea {
		return err
	}
	return w.render(s.Name, userFile, "user.conf.tmpl", data, nil)
}

// writeCommandUser writes the files of an operator or a support user.
func (w *writer) writeCommandUser(name string) error {
	role := mtls.Operator
	if slices.Contains(w.Support, name) {
		role = mtls.Support
	}
	if err := w.writeCertificate(name, userConfigDir, mtls.Identity{Role: role, Name: name}); err != nil {
		return err
	}
	return w.render(name, clientFile, "client.yaml.tmpl", holderData{w.Cluster, name}, nil)
}

// writeReader writes the files of a reader, and reports whether its list of nodes has changed.
func (w *writer) writeReader(name string) (changed bool, err error) {
	if err := w.writeCertificate(name, ".", mtls.Identity{Role: mtls.Reader, Name: name}); err != nil {
		return false, err
	}
	text, err := executeTemplate("scrape.yaml.tmpl", holderData{w.Cluster, name})
	if err != nil {
		return false, err
	}
	path := filepath.Join(w.dir, name, scrapeFile)
	old, err := os.ReadFile(path)
	w.configured[name] = err != nil
	return err == nil && !bytes.Equal(old, text), atomicfile.Write(path, text, 0o644)
}

// writeCertificate writes the certificate and the key of a machine or user, and the authority's certificate. The argument to names the folder of
// that machine or user, and folder is the subfolder for the three files.
func (w *writer) writeCertificate(to, folder string, holder mtls.Identity, hosts ...string) error {
	order := certfolder.Order{Holder: holder, Base: to, Hosts: hosts, Valid: certfolder.MemberDays * 24 * time.Hour}
	certificate := w.keys.Files(to).Certificate
	replaced := w.known[to] != "" && exists(certificate) && !exists(filepath.Join(w.dir, to))
	if err := w.keys.Ensure(order); err != nil {
		return err
	}
	if replaced { // the former machine may be stolen, and its certificate revoked
		order.Renew, order.Hosts = true, nil
		if _, _, err := w.keys.Issue(order); err != nil {
			return err
		}
		w.successors = append(w.successors, certificate)
	}
	pair, err := w.keys.Read(to)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(w.keys.Files(certfolder.ClusterCA).Certificate)
	if err != nil {
		return err
	}
	return errors.Join(
		w.installCredential(to, folder+"/"+to+certfolder.KeyEnding, pair.Key, 0o600),
		w.installCredential(to, folder+"/"+to+certfolder.CertEnding, pair.Certificate, 0o644),
		w.installCredential(to, folder+"/"+certfolder.ClusterCA+certfolder.CertEnding, ca, 0o644),
	)
}

// writeIfMissing writes a file into the folder of a machine, unless the file exists.
func (w *writer) writeIfMissing(to, file string, data []byte, mode fs.FileMode) error {
	path := filepath.Join(w.dir, to, filepath.FromSlash(file))
	if err := w.makeFolders(to, filepath.Dir(filepath.FromSlash(file))); err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	if err := certfolder.WriteNew(path, data, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// makeFolders creates a subfolder in the folder of a machine. It lets all users enter etc and the folders below it, whatever the umask is. The
// reason is that `scp -r` of OpenSSH 9.0 to 10.2 copies these modes to folders that the machine already has. Most services stop if they cannot
// enter /etc.
func (w *writer) makeFolders(to, folder string) error {
	if err := os.MkdirAll(filepath.Join(w.dir, to, folder), 0o755); err != nil {
		return err
	}
	for ; folder != "." && !strings.HasPrefix(folder, "."); folder = filepath.Dir(folder) {
		path := filepath.Join(w.dir, to, folder)
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if info.Mode().Perm()&0o755 == 0o755 {
			continue
		}
		if err := os.Chmod(path, info.Mode()|0o755); err != nil {
			return err
		}
	}
	return nil
}
