package clusterfiles

import (
	"bytes"
	"embed"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
)

//go:embed *.tmpl
var templates embed.FS

// source4Template is the source of a DHCPv4 server in an agent's configuration.
const source4Template = "source4.yaml.tmpl"

// nodeData is what the template of a node's configuration is given.
type nodeData struct {
	*Cluster
	Node   Node
	Expect int    // cluster.bootstrap_expect
	Beside string // the DHCP server on the same machine; empty: none
}

// serverData is what the template of an agent's configuration is given.
type serverData struct {
	*Cluster
	Server Server
}

// holderData is what the templates for an operator and a reader are given.
type holderData struct {
	*Cluster
	Holder string
}

// render writes a file for a machine, unless it is there. What check refuses is not written.
func (w *writer) render(to, file, source string, data any, check func(path string, text []byte) error) error {
	if exists(w.configuration(to, file)) {
		return nil
	}
	if file != policyFile && file != userFile { // only its main configuration makes a machine count as new
		w.whole[to] = true
	}
	text, err := fill(source, data)
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	if check != nil {
		if err := check(filepath.Join(w.dir, to, filepath.FromSlash(file)), text); err != nil {
			return err
		}
	}
	return w.add(to, file, text, 0o644)
}

// fill returns the text of a template with its data.
func fill(source string, data any) ([]byte, error) {
	t, err := template.New(source).Funcs(template.FuncMap{"quote": quote, "addresses": addresses, "at": at, "agentAt": agentAt, "listen": listen, "everywhere": everywhere, "prefixes": prefixes}).ParseFS(templates, source, source4Template)
	if err != nil {
		return nil, fmt.Errorf("read template %s: %w", source, err)
	}
	var b bytes.Buffer
	err = t.Option("missingkey=error").Execute(&b, data)
	return b.Bytes(), err
}

// quote writes a name, an address or a prefix in YAML.
func quote(v any) string { return fmt.Sprintf("%q", fmt.Sprint(v)) }

// addresses lists nodes as agents and operators find them.
func addresses(nodes []Node) string {
	var out []string
	for _, n := range nodes {
		out = append(out, quote(n.Address))
	}
	return "[" + strings.Join(out, ", ") + "]"
}

// prefixes lists the relays' prefixes, each once.
func prefixes(relays []netip.Prefix) string {
	var out []string
	for i, p := range relays {
		if slices.Index(relays, p) == i {
			out = append(out, quote(p))
		}
	}
	return "[" + strings.Join(out, ", ") + "]"
}

// ports are those that a node listens on for other machines of the cluster.
func ports() map[string]string {
	c := config.Default()
	out := map[string]string{}
	for name, address := range map[string]string{"raft": c.Raft.Listen, "gossip": c.Gossip.Listen, "grpc": c.GRPC.Listen, "http": c.HTTP.Listen} {
		_, out[name], _ = net.SplitHostPort(address) // the defaults are good
	}
	return out
}

// at is where a node's part, such as gossip, is reached.
func at(part string, n Node) string { return quote(net.JoinHostPort(n.Address, ports()[part])) }

// agentPort is where an agent serves its metrics.
func agentPort() string {
	_, port, _ := net.SplitHostPort(config.DefaultFeeder().HTTP.Listen) // the default is good
	return port
}

// agentAt is that port of a host.
func agentAt(host string) string { return quote(net.JoinHostPort(host, agentPort())) }

// everywhere is the port of a node's part on every address.
func everywhere(part string) string { return quote(net.JoinHostPort("::", ports()[part])) }

// listen is what a node's configuration says of where a part listens. A name may change its address, so then it is every one.
func listen(part string, n Node) string {
	if _, err := netip.ParseAddr(n.Address); err == nil {
		return "listen: " + at(part, n)
	}
	return "listen: " + everywhere(part) + ", advertise: " + at(part, n)
}
