package clusterfiles

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// listOfNodes matches the line of a configuration that lists the nodes, as the templates write it.
var listOfNodes = regexp.MustCompile(`(?m)^ *(cluster|join): \[.*$`)

// updateAddresses applies the user's edits of cluster.yaml to the generated files. If a node has a new address and its folder was deleted, the
// address is corrected in the node's certificate and in the files of all other machines and users. Removed nodes are deleted from these files. New
// nodes are added to the files of agents, operators and support users. The results are the agents and users whose files have changed. Running nodes
// need no new files, because they remember where the other nodes are.
func (w *writer) updateAddresses(nodes []Node, begun bool) (agents []Server, users []string, err error) {
	var moved []Node
	formerly := map[string]string{} // the former addresses of the moved nodes, by name
	for _, n := range (&Cluster{Nodes: nodes}).withoutFolder(w.dir).Nodes {
		former, err := w.formerAddress(n)
		if err == nil && former != n.Address {
			_, err = parseHost(n.Address)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("look whether %s has a new address: %w", n.Name, err)
		}
		if former != n.Address {
			moved = append(moved, n)
			formerly[n.Name] = former
		}
	}
	var pairs []string // what to replace, and by what
	for _, n := range moved {
		former := formerly[n.Name]
		if slices.ContainsFunc(w.Nodes, func(o Node) bool {
			return formerly[o.Name] == "" && certificate.Fold(o.Address) == certificate.Fold(former)
		}) {
			continue // the node's former address now belongs to another node
		}
		pairs = append(pairs, quote(former), quote(n.Address), nodeEndpoint("gossip", Node{Name: n.Name, Address: former}), nodeEndpoint("gossip", n))
	}
	var gone []Node
	if begun { // otherwise cluster.yaml itself may have been lost, and all nodes may still run
		if gone, err = w.removedNodes(); err != nil {
			return nil, nil, fmt.Errorf("look which nodes were removed: %w", err)
		}
	}
	steps := []*strings.Replacer{strings.NewReplacer(pairs...)}
	for _, n := range gone { // one step for each node: a list that has only removed nodes is replaced by the list of all current nodes
		name, gossip := quote(n.Address), nodeEndpoint("gossip", n)
		steps = append(steps, strings.NewReplacer("["+name+"]", addresses(w.Nodes), ", "+name, "", name+", ", "", ", "+gossip, "", gossip+", ", ""))
	}
	present := func(line string) string {
		for _, step := range steps {
			line = step.Replace(line)
		}
		return line
	}
	var errs []error
	correct := func(to, file string, line func(string) string) bool {
		changed, err := rewriteNodeLists(w.configPath(to, file), line)
		errs = append(errs, err)
		return changed
	}
	for _, n := range w.Nodes {
		correct(n.Name, nodeFile, present)
	}
	for _, s := range w.Servers {
		if correct(s.Name, agentFile, func(line string) string { return w.addNewNodes(present(line)) }) {
			agents = append(agents, s)
		}
	}
	for _, o := range w.commandUsers() {
		if correct(o, clientFile, func(line string) string { return w.addNewNodes(present(line)) }) {
			users = append(users, o)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, nil, fmt.Errorf("correct the addresses of nodes: %w", err)
	}
	for _, n := range moved { // this comes last, because only the certificates record the former addresses
		_, _, err := w.keys.Issue(certfolder.Order{Holder: mtls.Identity{Role: mtls.Node, Name: n.Name}, Base: n.Name, Hosts: n.hosts(),
			Valid: certfolder.MemberDays * 24 * time.Hour, Renew: true})
		if err != nil {
			return nil, nil, fmt.Errorf("make a certificate for the new address of %s: %w", n.Name, err)
		}
	}
	return agents, users, nil
}

// checkNoStaleFiles returns an error if the folder of a new node already has a different configuration. Such a configuration is left over from a
// removed node with the same name.
func (w *writer) checkNoStaleFiles(nodes []Node) error {
	for _, n := range nodes {
		folder := filepath.Join(w.dir, n.Name)
		former, err := os.ReadFile(w.configPath(n.Name, nodeFile))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		text, fillErr := executeTemplate("node.yaml.tmpl", w.nodeData(n))
		if err := errors.Join(err, fillErr); err != nil {
			return fmt.Errorf("look whether %s has files already: %w", n.Name, err)
		}
		if !bytes.Equal(former, text) {
			return fmt.Errorf("%v: %s has the files of a former node: delete %s, and run the same command again", n, folder, folder)
		}
	}
	return nil
}

// removedNodes returns the nodes that have a certificate from `leasehold init`, but are no longer in cluster.yaml. It leaves out a node whose
// address now belongs to another node.
func (w *writer) removedNodes() (nodes []Node, err error) {
	files, err := os.ReadDir(string(w.keys))
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), certfolder.CertEnding)
		if !ok || slices.ContainsFunc(w.Nodes, func(n Node) bool { return n.Name == name }) {
			continue
		}
		list, err := keyfile.ReadCertificates(filepath.Join(string(w.keys), f.Name()))
		if _, unread := errors.AsType[*fs.PathError](err); unread {
			return nil, err
		}
		if err != nil || len(certfolder.Hosts(list[0])) == 0 || !slices.ContainsFunc(list[0].URIs, func(u *url.URL) bool {
			i, err := mtls.ParseIdentity(u)
			return err == nil && i.Role == mtls.Node && i.Name == name
		}) {
			continue // the certificate is not a node's, or was made by hand
		}
		address, err := w.formerAddress(Node{Name: name})
		if err != nil {
			return nil, err
		}
		if address != "" && !slices.ContainsFunc(w.Nodes, func(n Node) bool { return certificate.Fold(n.Address) == certificate.Fold(address) }) {
			nodes = append(nodes, Node{Name: name, Address: address})
		}
	}
	return nodes, nil
}

// formerAddress returns the address for which a node's certificate was made. It returns the current address if there is no certificate, or if
// `leasehold init` did not make it.
func (w *writer) formerAddress(n Node) (string, error) {
	list, err := keyfile.ReadCertificates(w.keys.Files(n.Name).Certificate)
	if errors.Is(err, fs.ErrNotExist) {
		return n.Address, nil
	}
	if err != nil {
		return "", err
	}
	former := slices.DeleteFunc(certificate.Names(list[0]), func(name string) bool {
		return certificate.KindOf(name) == certificate.URIName || name == certificate.Fold(n.Name)
	})
	if len(former) == 0 { // the node's name was also its address
		former = []string{n.Name}
	}
	if len(former) > 1 || certificate.Fold(former[0]) == certificate.Fold(n.Address) {
		return n.Address, nil
	}
	return former[0], nil
}

// addNewNodes adds new nodes to the "cluster:" line of an agent's or operator's file. If the line differs from what an earlier run would have
// written, the user has edited it, and it stays unchanged.
func (w *writer) addNewNodes(line string) string {
	for n := range w.Nodes {
		if line == "cluster: "+addresses(w.Nodes[:n]) {
			return "cluster: " + addresses(w.Nodes)
		}
	}
	return line
}

// rewriteNodeLists rewrites the "cluster:" and "join:" lines of a configuration file. The argument line returns the new text for each of them.
// Nothing happens if the file does not exist.
func rewriteNodeLists(path string, line func(string) string) (changed bool, err error) {
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	text := listOfNodes.ReplaceAllStringFunc(string(old), line)
	if text == string(old) {
		return false, nil
	}
	return true, atomicfile.Write(path, []byte(text), 0o644)
}
