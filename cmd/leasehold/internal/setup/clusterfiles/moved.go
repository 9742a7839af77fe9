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

// listOfNodes is the line of a configuration that names the nodes, as the templates have it.
var listOfNodes = regexp.MustCompile(`(?m)^ *(cluster|join): \[.*$`)

// move corrects the addresses that the user has changed in cluster.yaml, for nodes that are to get new files: in their certificates, and in the
// files of all others. From these it also takes the nodes that are gone from cluster.yaml, and agents get the new ones. It returns the agents and
// desks whose files have changed. Other nodes need no change: a node that runs remembers where the others are.
func (w *writer) move(nodes []Node, begun bool) (agents []Server, desks []string, err error) {
	var moved []Node
	formerly := map[string]string{} // their former addresses, by name
	for _, n := range (&Cluster{Nodes: nodes}).absent(w.dir).Nodes {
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
			continue // it was removed, and another node has its address now
		}
		pairs = append(pairs, quote(former), quote(n.Address), at("gossip", Node{Name: n.Name, Address: former}), at("gossip", n))
	}
	var gone []Node
	if begun { // else cluster.yaml itself may be lost, and all nodes run
		if gone, err = w.gone(); err != nil {
			return nil, nil, fmt.Errorf("look which nodes were removed: %w", err)
		}
	}
	steps := []*strings.Replacer{strings.NewReplacer(pairs...)}
	for _, n := range gone { // one after the other: a list may have none but these, and then gets all that are there
		name, gossip := quote(n.Address), at("gossip", n)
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
		changed, err := correctNodes(w.configuration(to, file), line)
		errs = append(errs, err)
		return changed
	}
	for _, n := range w.Nodes {
		correct(n.Name, nodeFile, present)
	}
	for _, s := range w.Servers {
		if correct(s.Name, agentFile, func(line string) string { return w.withNew(present(line)) }) {
			agents = append(agents, s)
		}
	}
	for _, o := range w.desks() {
		if correct(o, clientFile, func(line string) string { return w.withNew(present(line)) }) {
			desks = append(desks, o)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, nil, fmt.Errorf("correct the addresses of nodes: %w", err)
	}
	for _, n := range moved { // last: only the certificates know the former addresses
		_, _, err := w.keys.Issue(certfolder.Order{Holder: mtls.Identity{Role: mtls.Node, Name: n.Name}, Base: n.Name, Hosts: n.hosts(),
			Valid: certfolder.MemberDays * 24 * time.Hour, Renew: true})
		if err != nil {
			return nil, nil, fmt.Errorf("make a certificate for the new address of %s: %w", n.Name, err)
		}
	}
	return agents, desks, nil
}

// refuseFormer refuses new nodes whose folders have another configuration than they are to get: that of a node which was removed.
func (w *writer) refuseFormer(nodes []Node) error {
	for _, n := range nodes {
		folder := filepath.Join(w.dir, n.Name)
		former, err := os.ReadFile(w.configuration(n.Name, nodeFile))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		text, fillErr := fill("node.yaml.tmpl", w.nodeData(n))
		if err := errors.Join(err, fillErr); err != nil {
			return fmt.Errorf("look whether %s has files already: %w", n.Name, err)
		}
		if !bytes.Equal(former, text) {
			return fmt.Errorf("%v: %s has the files of a former node: delete %s, and run the same command again", n, folder, folder)
		}
	}
	return nil
}

// gone returns the nodes that have a certificate of `leasehold init`, but are not in cluster.yaml any more. One whose address another node has
// now is left out.
func (w *writer) gone() (nodes []Node, err error) {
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
			continue // it is not one of a node, or somebody has made it by hand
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

// formerAddress is the address for which a node's certificate was made. It is the present one where there is no certificate, or one that
// `leasehold init` has not made.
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
	if len(former) == 0 { // its name was its address
		former = []string{n.Name}
	}
	if len(former) > 1 || certificate.Fold(former[0]) == certificate.Fold(n.Address) {
		return n.Address, nil
	}
	return former[0], nil
}

// withNew adds new nodes to the line of an agent's or operator's file that lists them. One that is not as it was written for fewer nodes stays: somebody
// has changed it.
func (w *writer) withNew(line string) string {
	for n := range w.Nodes {
		if line == "cluster: "+addresses(w.Nodes[:n]) {
			return "cluster: " + addresses(w.Nodes)
		}
	}
	return line
}

// correctNodes changes the lines of a file that list the nodes. It leaves a file that is not there.
func correctNodes(path string, line func(string) string) (changed bool, err error) {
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
