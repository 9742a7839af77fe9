package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cluster/mtls"
)

// Client is a user's client.yaml: the nodes that commands connect to, and the user's certificate.
type Client struct {
	Cluster []string `yaml:"cluster"` // gRPC addresses of nodes, as host:port, tried in order; optional if TLS is set
	TLS     Identity `yaml:"tls"`     // the user's client certificate
}

// LoadClient reads and checks a user's client.yaml. The error is an *Error unless the file could not be read.
func LoadClient(file string) (Client, error) {
	data, err := readFile(file)
	if err != nil {
		return Client{}, err
	}
	c, _, err := parse(file, data, nil, Client{}, (*checker).checkClient)
	return c, err
}

func (c *checker) checkClient(cfg *Client) {
	c.applyTags(cfg)
	if len(cfg.Cluster) > 0 || cfg.TLS == (Identity{}) {
		c.checkNodeAddresses(cfg.Cluster)
	}
	c.checkIdentity(&cfg.TLS)
}

// checkNodeAddresses checks a list of node addresses, and adds the default port where it is missing.
func (c *checker) checkNodeAddresses(list []string) {
	if len(list) == 0 {
		c.errorf("cluster", "is empty: want the gRPC addresses of nodes")
	}
	for i, given := range list {
		address, err := NodeAddress(given)
		if err != nil {
			c.errorf(fmt.Sprintf("cluster[%d]", i), "%v", err)
			continue
		}
		list[i] = address
	}
}

// readWithSets reads a configuration file, and overrides its keys as Overlay does.
func readWithSets(file string, sets []string) ([]byte, error) {
	data, err := readFile(file)
	if err != nil || len(sets) == 0 {
		return data, err
	}
	data, err = Overlay(data, sets)
	if wrong, ok := errors.AsType[*Error](err); ok {
		wrong.File = file
	}
	return data, err
}

// RequiresTLS reports whether a node's configuration file sets cluster.tls.mode to required. It ignores errors in other keys, and returns false
// if the file cannot be read.
func RequiresTLS(file string, sets ...string) bool {
	data, err := readWithSets(file, sets)
	if err != nil {
		return false
	}
	var c struct {
		Cluster struct{ TLS struct{ Mode mtls.Mode } }
	}
	return yaml.Load(data, &c) == nil && c.Cluster.TLS.Mode == mtls.Required
}

// NodeIdentity returns the paths of the certificate files from a node's configuration file. It returns the zero value if the node does not
// require TLS, or if the user may not read the private key.
func NodeIdentity(file string, sets ...string) Identity {
	data, err := readWithSets(file, sets)
	if err != nil || !RequiresTLS(file, sets...) {
		return Identity{}
	}
	var c struct{ Cluster struct{ TLS Identity } }
	if err := yaml.Load(data, &c); err != nil || c.Cluster.TLS.Key == "" || !c.Cluster.TLS.Whole() {
		return Identity{}
	}
	id := c.Cluster.TLS
	for _, p := range []*string{&id.Certificate, &id.Key, &id.CA} {
		if !filepath.IsAbs(*p) {
			*p = filepath.Join(filepath.Dir(file), *p)
		}
	}
	key, err := os.Open(id.Key)
	if err != nil {
		return Identity{}
	}
	_ = key.Close() // nothing was written
	return id
}

// Local has the addresses, as host:port, at which programs on the same machine reach a node. An unknown address is empty.
type Local struct{ GRPC, Leasequery, LeasequeryIPv4, HTTP string }

// LocalNode finds out, from a node's configuration file, how programs on the same machine reach that node. An invalid grpc.listen is an error.
// If another listener's setting is invalid, the address of that listener is empty.
func LocalNode(file string, sets ...string) (at Local, err error) {
	data, err := readWithSets(file, sets)
	if err != nil {
		return at, err
	}
	usual := Default()
	c := struct{ GRPC Endpoint }{usual.GRPC}
	root, problems := parseDocument(data)
	if len(problems) == 0 {
		problems = loadProblems(root.Load(&c))
	}
	if len(problems) > 0 {
		return at, &Error{File: file, Problems: problems}
	}
	if at.GRPC, err = FromHere(c.GRPC.Listen); err != nil {
		return at, fmt.Errorf("read configuration %q: grpc.listen: %w", file, err)
	}
	type section struct {
		Listen     string
		ListenIPv4 string `yaml:"listen_ipv4"`
	}
	var others struct{ Leasequery, HTTP section }
	others.Leasequery.Listen, others.HTTP.Listen = usual.Leasequery.Listen.String(), usual.HTTP.Listen
	if err := yaml.Load(data, &others); err == nil || isBlank(data) {
		at.Leasequery, _ = FromHere(others.Leasequery.Listen)
		at.LeasequeryIPv4, _ = FromHere(others.Leasequery.ListenIPv4)
		at.HTTP, _ = FromHere(others.HTTP.Listen)
	}
	return at, nil
}

// FromHere returns the address at which programs on this machine reach a listener.
func FromHere(listen string) (string, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", err
	}
	if a, err := netip.ParseAddr(host); err == nil && a.IsUnspecified() {
		host = "127.0.0.1"
		if a.Is6() {
			host = "::1"
		}
	}
	return net.JoinHostPort(host, port), nil
}
