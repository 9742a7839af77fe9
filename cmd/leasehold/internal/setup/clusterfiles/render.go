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

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

//go:embed *.tmpl
var templates embed.FS

// source4Template is the template for the DHCPv4 source in an agent's configuration.
const source4Template = "source4.yaml.tmpl"

// nodeData is the input of the template for a node's configuration.
type nodeData struct {
	*Cluster
	Node   Node
	Expect int    // cluster.bootstrap_expect
	Beside string // the name of the DHCP server on the same machine, or "" if there is none
}

// serverData is the input of the template for an agent's configuration.
type serverData struct {
	*Cluster
	Server Server
}

// holderData is the input of the templates for the files of an operator, a support user or a reader.
type holderData struct {
	*Cluster
	Holder string
}

// render writes a file for a machine from a template, unless the file exists. If check returns an error, nothing is written.
func (w *writer) render(to, file, source string, data any, check func(path string, text []byte) error) error {
	if exists(w.configPath(to, file)) {
		return nil
	}
	if file != policyFile && file != userFile { // only its main configuration makes a machine count as new
		w.configured[to] = true
	}
	text, err := executeTemplate(source, data)
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	if check != nil {
		if err := check(filepath.Join(w.dir, to, filepath.FromSlash(file)), text); err != nil {
			return err
		}
	}
	return w.writeIfMissing(to, file, text, 0o644)
}

// executeTemplate returns the text of the template named source, filled with data.
func executeTemplate(source string, data any) ([]byte, error) {
	t, err := template.New(source).Funcs(template.FuncMap{"quote": quote, "addresses": addresses, "at": nodeEndpoint, "agentAt": agentEndpoint, "listen": listenSettings, "everywhere": wildcardEndpoint, "prefixes": prefixes}).ParseFS(templates, source, source4Template)
	if err != nil {
		return nil, fmt.Errorf("read template %s: %w", source, err)
	}
	var b bytes.Buffer
	err = t.Option("missingkey=error").Execute(&b, data)
	return b.Bytes(), err
}

// quote returns a name, an address or a prefix as a quoted YAML string.
func quote(v any) string { return fmt.Sprintf("%q", fmt.Sprint(v)) }

// addresses returns the addresses of the nodes as a YAML list.
func addresses(nodes []Node) string {
	var out []string
	for _, n := range nodes {
		out = append(out, quote(n.Address))
	}
	return "[" + strings.Join(out, ", ") + "]"
}

// prefixes returns the relays' prefixes as a YAML list, without duplicates.
func prefixes(relays []netip.Prefix) string {
	var out []string
	for i, p := range relays {
		if slices.Index(relays, p) == i {
			out = append(out, quote(p))
		}
	}
	return "[" + strings.Join(out, ", ") + "]"
}

// ports returns a node's default ports by listener: raft, gossip, grpc and http.
func ports() map[string]string {
	c := config.Default()
	out := map[string]string{}
	for name, address := range map[string]string{"raft": c.Raft.Listen, "gossip": c.Gossip.Listen, "grpc": c.GRPC.Listen, "http": c.HTTP.Listen} {
		_, out[name], _ = net.SplitHostPort(address) // the defaults are valid
	}
	return out
}

// nodeEndpoint returns the quoted host:port of one of a node's listeners, such as gossip.
func nodeEndpoint(part string, n Node) string {
	return quote(net.JoinHostPort(n.Address, ports()[part]))
}

// agentPort returns the default port on which an agent serves its metrics.
func agentPort() string {
	_, port, _ := net.SplitHostPort(config.DefaultFeeder().HTTP.Listen) // the default is valid
	return port
}

// agentEndpoint returns the quoted host:port of an agent's metrics.
func agentEndpoint(host string) string { return quote(net.JoinHostPort(host, agentPort())) }

// wildcardEndpoint returns the quoted [::]:port of one of a node's listeners.
func wildcardEndpoint(part string) string { return quote(net.JoinHostPort("::", ports()[part])) }

// listenSettings returns the YAML settings of one of a node's listeners. A node with a DNS name listens on all addresses, because the name may
// get another address.
func listenSettings(part string, n Node) string {
	if _, err := netip.ParseAddr(n.Address); err == nil {
		return "listen: " + nodeEndpoint(part, n)
	}
	return "listen: " + wildcardEndpoint(part) + ", advertise: " + nodeEndpoint(part, n)
}
