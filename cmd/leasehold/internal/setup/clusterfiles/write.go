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
	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// certificates is the folder with the cluster's authority, and with all that it has signed.
const certificates = "cluster-tls"

// Where files go, below the folder of a machine or of an operator.
const (
	etc     = "etc/leasehold"
	desk    = ".config/leasehold"
	feedTLS = etc + "/feed-tls" // an agent's certificates; a node may be on the same machine
	nodeTLS = etc + "/" + certificates

	nodeFile   = etc + "/leasehold.yaml"
	policyFile = etc + "/first-policy.yaml"
	agentFile  = etc + "/feed.yaml"
	userFile   = "etc/systemd/system/leasehold-feed.service.d/user.conf"
	clientFile = desk + "/client.yaml"
	scrapeFile = "scrape.yaml"
)

// writer writes below the folder of all machines.
type writer struct {
	*Cluster
	dir   string
	keys  certfolder.Folder
	fresh bool // no node has files, or the first run has not ended
	grows bool // the cluster was there without IPv4, and gets it in this run

	// By the names of folders:
	known   map[string]string // those that cluster.yaml had before this run
	whole   map[string]bool   // those that got a configuration in this run
	renewed map[string]bool   // those in which a certificate or a key was replaced

	successors []string // the files of the certificates that have replaced others
}

// Write writes the files of what is told, beside what the folder has already, and says what comes next. Told nothing, it writes what is missing
// of the whole cluster.
func Write(dir string, told *Cluster) (*Written, error) {
	all, err := load(dir)
	if err != nil {
		return nil, err
	}
	had, known := len(all.Nodes), all.names()
	begun := had > 0
	if len(all.Operators) == 0 && len(told.Operators) == 0 {
		told.Operators = []string{Operator}
	}
	if begun && told.empty() {
		told.Nodes, told.Servers, told.Operators, told.Support, told.Readers = all.Nodes, all.Servers, all.Operators, all.Support, all.Readers
	}
	grows := begun && told.IPv4 && !all.IPv4
	if err := all.add(told, dir); err != nil {
		return nil, err
	}
	if grows {
		told.Servers = all.Servers
	}
	w := writer{
		Cluster: &all, dir: dir, keys: certfolder.Folder(filepath.Join(dir, certificates)), fresh: !begun || len(all.absent(dir).Nodes) == len(all.Nodes),
		grows: grows, known: known, whole: map[string]bool{}, renewed: map[string]bool{},
	}
	if !begun { // cluster.yaml itself may be lost, and the files are right
		all.RelaysInPolicy = !slices.ContainsFunc(all.Nodes, func(n Node) bool {
			return exists(w.configuration(n.Name, nodeFile)) && !exists(w.configuration(n.Name, policyFile))
		})
	} else if err := w.refuseFormer(all.Nodes[had:]); err != nil {
		return nil, err
	}
	if err := w.keys.EnsureAuthority(all.Name); err != nil {
		return nil, err
	}
	if _, err := w.keys.NewGossipKeys(); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	agents, desks, err := w.move(told.Nodes, begun)
	if err != nil {
		return nil, err
	}
	lists := all.only(func(name string) bool { return slices.Contains(desks, name) })
	lists.Servers = agents
	if err := w.folders(told, lists); err != nil {
		return nil, err
	}
	isNew := func(name string) bool { return known[name] == "" || w.whole[name] }
	out := &Written{
		Dir: dir, All: &all, Begun: begun, GotIPv4: grows, New: all.only(isNew), Successors: w.successors,
		Rewritten: all.only(func(name string) bool { return known[name] != "" && w.whole[name] }),
		Keys:      all.only(func(name string) bool { return w.renewed[name] && !isNew(name) }),
		Lists:     lists.only(func(name string) bool { return !isNew(name) }),
	}
	if !grows && out.New.empty() && out.Keys.empty() && out.Lists.empty() { // somebody wants to read it again
		out.Keys, out.Unchanged = told, true
	}
	return out, all.save(dir) // last, so that the same command goes on where an error has ended it
}

// folders writes the folders of those who are told, and of those whose lists of nodes have changed. It adds readers to these.
func (w *writer) folders(told, lists *Cluster) error {
	for _, n := range told.Nodes {
		if err := w.node(n); err != nil {
			return fmt.Errorf("write the files of %s: %w", n.Name, err)
		}
	}
	for _, s := range slices.Concat(told.Servers, lists.Servers) {
		if err := w.server(s); err != nil {
			return fmt.Errorf("write the files of %s: %w", s.Name, err)
		}
	}
	for _, o := range slices.Concat(told.desks(), lists.desks()) {
		if err := w.desk(o); err != nil {
			return fmt.Errorf("write the files of %s: %w", o, err)
		}
	}
	for _, r := range w.Readers {
		changed, err := w.reader(r)
		if err != nil {
			return fmt.Errorf("write the files of the reader %s: %w", r, err)
		}
		if changed {
			lists.Readers = append(lists.Readers, r)
		}
	}
	return nil
}

// absent returns those that have no folder any more: somebody has deleted it to get new files.
func (c *Cluster) absent(dir string) *Cluster {
	return c.only(func(name string) bool { return !exists(filepath.Join(dir, name)) })
}

// exists reports whether there is a file, also one that cannot be read.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// hosts are the names of a node in its certificate, for Prometheus.
func (n Node) hosts() []string { return slices.Compact([]string{n.Address, n.Name}) }

func (w *writer) node(n Node) error {
	if err := w.certify(n.Name, nodeTLS, mtls.Identity{Role: mtls.Node, Name: n.Name}, n.hosts()...); err != nil {
		return err
	}
	keys, err := os.ReadFile(filepath.Join(string(w.keys), certfolder.GossipKeys))
	if err == nil {
		err = w.renew(n.Name, nodeTLS+"/"+certfolder.GossipKeys, keys, 0o600)
	}
	if err != nil {
		return err
	}
	// A configuration from before the policy does not name the file.
	if text, err := os.ReadFile(w.configuration(n.Name, nodeFile)); w.RelaysInPolicy && (err != nil || bytes.Contains(text, []byte("first_policy"))) { // on every node: any of them may be the first leader
		if err := w.render(n.Name, policyFile, "policy.yaml.tmpl", w.Cluster, nil); err != nil {
			return err
		}
	}
	return w.render(n.Name, nodeFile, "node.yaml.tmpl", w.nodeData(n), func(path string, text []byte) error {
		_, _, err := config.Parse(path, text, nil)
		return err
	})
}

// nodeData says what a node's configuration has. A node that gets new files may have an empty disk: it must not found a second cluster alone.
// With others it cannot, as long as these are in the first; and if that has not begun yet, it needs all its founders.
func (w *writer) nodeData(n Node) nodeData {
	data := nodeData{Cluster: w.Cluster, Node: n, Beside: w.beside(n)}
	if !n.NonVoter && slices.Index(w.voters(), n) < w.Founders && (w.fresh || w.Founders > 1) {
		data.Expect = w.Founders
	}
	return data
}

func (w *writer) server(s Server) error {
	holder := mtls.Identity{Role: mtls.Feeder, Name: s.Name, Sources: []string{s.Source}}
	if w.IPv4 {
		holder.Sources = append(holder.Sources, s.Source4())
	}
	if w.grows && exists(w.keys.Files(s.Name).Certificate) {
		if _, _, err := w.keys.Issue(certfolder.Order{Holder: holder, Base: s.Name, Valid: certfolder.MemberDays * 24 * time.Hour, Renew: true}); err != nil {
			return err
		}
	}
	if err := w.certify(s.Name, feedTLS, holder); err != nil {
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

// desk writes the files of an operator, or of support.
func (w *writer) desk(name string) error {
	role := mtls.Operator
	if slices.Contains(w.Support, name) {
		role = mtls.Support
	}
	if err := w.certify(name, desk, mtls.Identity{Role: role, Name: name}); err != nil {
		return err
	}
	return w.render(name, clientFile, "client.yaml.tmpl", holderData{w.Cluster, name}, nil)
}

// reader writes the files of a reader, and reports whether its list of nodes has changed.
func (w *writer) reader(name string) (changed bool, err error) {
	if err := w.certify(name, ".", mtls.Identity{Role: mtls.Reader, Name: name}); err != nil {
		return false, err
	}
	text, err := fill("scrape.yaml.tmpl", holderData{w.Cluster, name})
	if err != nil {
		return false, err
	}
	path := filepath.Join(w.dir, name, scrapeFile)
	old, err := os.ReadFile(path)
	w.whole[name] = err != nil
	return err == nil && !bytes.Equal(old, text), atomicfile.Write(path, text, 0o644)
}

// certify puts a certificate, its key and the authority's certificate into a folder of whoever is to show it.
func (w *writer) certify(to, folder string, holder mtls.Identity, hosts ...string) error {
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
		w.renew(to, folder+"/"+to+certfolder.KeyEnding, pair.Key, 0o600),
		w.renew(to, folder+"/"+to+certfolder.CertEnding, pair.Certificate, 0o644),
		w.renew(to, folder+"/"+certfolder.ClusterCA+certfolder.CertEnding, ca, 0o644),
	)
}

// add writes a file into the folder of a machine, unless it is there.
func (w *writer) add(to, file string, data []byte, mode fs.FileMode) error {
	path := filepath.Join(w.dir, to, filepath.FromSlash(file))
	if err := w.makeFolders(to, filepath.Dir(filepath.FromSlash(file))); err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	if err := certfolder.WriteNew(path, data, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// makeFolders makes a folder for a machine. All users may enter etc and the folders below it, whatever the umask is: `scp -r` of OpenSSH
// 9.0 to 10.2 also sets these modes on folders that the machine already has, and most services of a machine stop if they cannot enter /etc.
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
