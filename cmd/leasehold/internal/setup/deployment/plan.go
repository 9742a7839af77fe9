package deployment

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/ready"
)

// Defaults of a plan.
const (
	DefaultBinary = "/usr/bin/leasehold"
	DefaultHTTP   = "127.0.0.1:5473"
)

//go:embed *.tmpl
var sources embed.FS

// Node is a node of the cluster.
type Node struct {
	Name string     // the node's name, which is also the name of its folder
	Addr netip.Addr // the IPv6 address on the network of relays or routers; either Addr or IPv4 may be missing
	IPv4 netip.Addr // the IPv4 address on that network
}

// On returns the node's address of the family that a has; the zero Addr if it has none.
func (n Node) On(a netip.Addr) netip.Addr {
	if a.Is4() {
		return n.IPv4
	}
	return n.Addr
}

// Addresses returns the node's addresses, IPv6 first.
func (n Node) Addresses() []netip.Addr {
	return slices.DeleteFunc([]netip.Addr{n.Addr, n.IPv4}, func(a netip.Addr) bool { return !a.IsValid() })
}

// Plan is what both kinds of deployment have in common.
type Plan struct {
	Command   string // the command line that generates the files again, for their comments
	Nodes     []Node // in the order of the cluster; at least one
	Interface string // the nodes' interface to relays or routers
	HTTP      string // host:port of a node's HTTP, on its own machine
	Binary    string // absolute path of leasehold on the nodes
}

// File is a file to be written.
type File struct {
	Path string // below the folder for all nodes: node/name
	Data []byte
}

var (
	// ErrPlan is wrapped by every error about a plan that cannot work.
	ErrPlan = errors.New("deployment")

	name      = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	ifname    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,14}$`)
	hostPort  = regexp.MustCompile(`^[][0-9A-Za-z.:-]+:[0-9]{1,5}$`)
	plainPath = regexp.MustCompile(`^/[A-Za-z0-9._/+-]+$`)
)

func (p Plan) check() error {
	seen := map[string]bool{}
	for _, n := range p.Nodes {
		switch {
		case !name.MatchString(n.Name):
			return fmt.Errorf("%w: node name %q: want letters, digits, dots and dashes", ErrPlan, n.Name)
		case seen[n.Name]:
			return fmt.Errorf("%w: node %s is given twice", ErrPlan, n.Name)
		case len(n.Addresses()) == 0:
			return fmt.Errorf("%w: node %s has no address", ErrPlan, n.Name)
		}
		seen[n.Name] = true
		for _, a := range n.Addresses() {
			switch {
			case seen[a.String()]:
				return fmt.Errorf("%w: two nodes have the address %v", ErrPlan, a)
			case !isUsable(a) || n.On(a) != a:
				return fmt.Errorf("%w: node %s has address %v: want its %s address on the network of relays or routers", ErrPlan, n.Name, a, family(a))
			}
			seen[a.String()] = true
		}
	}
	switch {
	case len(p.Nodes) == 0:
		return fmt.Errorf("%w: no nodes", ErrPlan)
	case !ifname.MatchString(p.Interface):
		return fmt.Errorf("%w: %q is not the name of an interface", ErrPlan, p.Interface)
	case !hostPort.MatchString(p.HTTP):
		return fmt.Errorf("%w: HTTP address %q: want host:port", ErrPlan, p.HTTP)
	case !plainPath.MatchString(p.Binary):
		return fmt.Errorf("%w: path %q: want an absolute path of plain characters", ErrPlan, p.Binary)
	case strings.ContainsAny(p.Command, "\r\n"):
		return fmt.Errorf("%w: the command is not one line", ErrPlan)
	}
	return nil
}

// isUsable reports whether an address can be a node's address, or a virtual or anycast address.
func isUsable(a netip.Addr) bool {
	return !a.Is4In6() && a.Zone() == "" && a.IsGlobalUnicast()
}

func family(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// nodeAddresses returns the set of the addresses of all nodes.
func (p Plan) nodeAddresses() map[netip.Addr]bool {
	taken := map[netip.Addr]bool{}
	for _, n := range p.Nodes {
		for _, a := range n.Addresses() {
			taken[a] = true
		}
	}
	return taken
}

// checkNodesHaveFamily returns an error unless every node has an address of the same family as a.
func (p Plan) checkNodesHaveFamily(a netip.Addr) error {
	for _, n := range p.Nodes {
		if !n.On(a).IsValid() {
			return fmt.Errorf("%w: for %v, node %s needs an %s address: list all nodes with --node name=address; both families with a comma between them",
				ErrPlan, a, n.Name, family(a))
		}
	}
	return nil
}

// IfListens returns shell commands that fail if the node does not listen at all of the addresses.
func (p Plan) IfListens(addresses ...netip.Addr) string {
	ask := p.Binary + " ready --http " + p.HTTP + " --timeout 2s"
	for _, a := range addresses {
		ask += " --listens " + a.String()
	}
	return fmt.Sprintf("%s; test $? -ne %d", ask, ready.StatusNotListening)
}

// render makes a node's file, such as keepalived.conf, from a template.
func render(node, file, source string, data any) (File, error) {
	t, err := template.ParseFS(sources, source)
	if err != nil {
		return File{}, fmt.Errorf("read template %s: %w", source, err)
	}
	var b bytes.Buffer
	if err := t.Option("missingkey=error").Execute(&b, data); err != nil {
		return File{}, fmt.Errorf("write %s of %s: %w", file, node, err)
	}
	return File{Path: node + "/" + file, Data: b.Bytes()}, nil
}

// Write writes the files of keepalived or bird below dir, which is made if it does not exist. Files of the same name are
// replaced.
func Write(dir string, files []File) error {
	for _, f := range files {
		path := filepath.Join(dir, filepath.FromSlash(f.Path))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return fmt.Errorf("make folder: %w", err)
		}
		if err := os.WriteFile(path, f.Data, 0o644); err != nil {
			return fmt.Errorf("write configuration: %w", err)
		}
	}
	return nil
}
