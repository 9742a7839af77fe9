package config

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// ClusterTLS configures mutual TLS on the cluster's own ports: Raft, gRPC and HTTP.
type ClusterTLS struct {
	Mode        mtls.Mode `yaml:"mode" reload:"now"`                             // off, accept, prefer or required
	Certificate string    `yaml:"certificate" file:"certificate" reload:"start"` // PEM file with the node's certificate and its chain
	Key         string    `yaml:"key" file:"key" reload:"start"`                 // PEM file with the certificate's private key
	CA          string    `yaml:"ca" file:"ca" reload:"start"`                   // PEM file with the cluster's certificate authorities
	CRL         string    `yaml:"crl" file:"read" reload:"start"`                // file with the revocation lists of the authorities in CA
}

// Gossip configures the address at which nodes discover each other, and the keys that encrypt this traffic.
type Gossip struct {
	Listen    string `yaml:"listen" reload:"start"`
	Advertise string `yaml:"advertise" reload:"start"`
	Keys      string `yaml:"keys" file:"read" reload:"now"` // file with one key per line; the first key encrypts, and all keys decrypt
}

// Access assigns a role to certificates by the names in them. It is for certificates that do not contain a role themselves.
type Access struct {
	Role    mtls.Role `yaml:"role"`    // node, feeder, operator, reader or support
	Names   []string  `yaml:"names"`   // the names in the certificates: DNS names, URIs, IP addresses or mail addresses
	Sources []string  `yaml:"sources"` // only for the role feeder: the sources whose leases the feeder may send
}

// Audit configures the audit log, which records who did what.
type Audit struct {
	File string `yaml:"file" file:"write"` // path of the audit log, with one JSON object per line; if empty, the node's log is used
}

// checkClusterTLS checks TLS on the cluster's own ports, the gossip keys and the roles.
func (c *checker) checkClusterTLS(cfg *Config) {
	t := &cfg.Cluster.TLS
	if _, err := mtls.ParseMode(string(t.Mode)); err != nil {
		c.errorf("cluster.tls.mode", "%v", err)
	}
	before, used := len(c.errors), t.Mode.TakesTLS()
	if used {
		c.checkClusterTLSFile("cluster.tls.certificate", t.Certificate)
		c.checkClusterTLSFile("cluster.tls.key", t.Key)
		c.checkClusterTLSFile("cluster.tls.ca", t.CA)
		c.checkCRL("cluster.tls.crl", t.CRL)
	}
	if used && len(c.errors) == before {
		if credentials, err := mtls.Load(cfg.ClusterCredentials()); err != nil {
			c.errorf("cluster.tls", "%v", err)
		} else if own, err := credentials.Own(); err != nil {
			c.errorf("cluster.tls.certificate", "%v", err)
		} else if own.Role != mtls.Node {
			c.errorf("cluster.tls.certificate", "is for %s, and a node needs one with the role node: `leasehold tls node` makes it", own)
		} else if cfg.TLS.Mode != TLSOff {
			c.checkSeparateAuthorities(cfg, credentials)
		}
	}
	if t.Mode == mtls.Required && cfg.Insecure {
		c.warnf("insecure", "has no effect with cluster.tls.mode required")
	}
	c.checkGossipKeys(cfg)
	if used && slices.ContainsFunc([]string{t.Certificate, t.Key, t.CA, cfg.Gossip.Keys}, isMissing) {
		// The problem has no key, so that parse does not drop it as a duplicate of the problems of the files.
		c.errors = append(c.errors, Problem{Line: c.line("cluster.tls"), Text: "files are missing. If `leasehold init` wrote this configuration, it also wrote them: " +
			"copy the folder cluster/" + cfg.Name + "/etc/leasehold/cluster-tls from the machine where it ran to /etc/leasehold on this machine"})
	}
	for i, a := range cfg.Access {
		c.checkAccess(fmt.Sprintf("access[%d]", i), a)
	}
}

func (c *checker) checkGossipKeys(cfg *Config) {
	switch {
	case cfg.Gossip.Keys != "":
		if _, err := membership.ReadKeys(cfg.Gossip.Keys); err != nil {
			c.errorf("gossip.keys", "%v", err)
		}
	case cfg.Cluster.TLS.Mode.TakesTLS() && cfg.Cluster.BootstrapExpect != 1:
		c.warnf("gossip.keys", "is empty: the nodes find each other in clear text; `leasehold tls gossip-key` makes a key")
	}
}

func (c *checker) checkAccess(key string, a Access) {
	switch a.Role {
	case mtls.Node, mtls.Operator, mtls.Reader, mtls.Support:
		if len(a.Sources) > 0 {
			c.errorf(key+".sources", "go with the role feeder")
		}
	case mtls.Feeder:
		if len(a.Sources) == 0 {
			c.errorf(key+".sources", "a feeder needs the names of the sources that it may feed")
		}
	default:
		c.errorf(key+".role", "%q, want node, feeder, operator, reader or support", a.Role)
	}
	if len(a.Names) == 0 {
		c.errorf(key+".names", "is empty: which certificates have the role?")
	}
	for i, n := range a.Names {
		if certificate.KindOf(n) == certificate.NoName {
			c.errorf(fmt.Sprintf("%s.names[%d]", key, i), "%q is no DNS name, URI, address or mail address", n)
		} else if strings.HasPrefix(n, mtls.Scheme+"://") {
			c.warnf(fmt.Sprintf("%s.names[%d]", key, i), "%q has no effect: a certificate that names a role keeps it; `leasehold tls revoke` refuses the certificate", n)
		}
	}
}

// ClusterCredentials returns the node's TLS settings and roles in the form that package mtls takes.
func (c *Config) ClusterCredentials() mtls.Config {
	t := c.Cluster.TLS
	return mtls.Config{Certificate: t.Certificate, Key: t.Key, CA: t.CA, CRL: t.CRL, Cluster: c.Cluster.Name, Mode: t.Mode, Grants: c.Grants()}
}

// Grants returns the entries of Access in the form that package mtls takes.
func (c *Config) Grants() []mtls.Grant {
	var out []mtls.Grant
	for _, a := range c.Access {
		out = append(out, mtls.Grant{Role: a.Role, Names: a.Names, Sources: a.Sources})
	}
	return out
}

// isMissing reports whether a configuration names a file that does not exist.
func isMissing(path string) bool {
	_, err := os.Stat(path)
	return path != "" && errors.Is(err, fs.ErrNotExist)
}

func (c *checker) checkClusterTLSFile(key, path string) {
	if path == "" {
		c.errorf(key, "is needed unless cluster.tls.mode is off: a PEM file; `leasehold tls node` makes it")
		return
	}
	info, err := os.Stat(path)
	var why *fs.PathError
	switch {
	case errors.As(err, &why):
		c.errorf(key, "%s: %v", path, why.Err)
	case err != nil:
		c.errorf(key, "%s: %v", path, err)
	case key == "cluster.tls.key" && info.Mode().Perm()&0o007 != 0:
		c.warnf(key, "%s can be read by all users (%v)", path, info.Mode().Perm())
	}
}

// checkSeparateAuthorities checks that relays and the cluster do not accept each other's certificates. Other checks report files that cannot be read.
func (c *checker) checkSeparateAuthorities(cfg *Config, credentials *mtls.Credentials) {
	relays, _ := keyfile.ReadCertificates(cfg.TLS.RequestorCA)
	if err := credentials.CheckRelayAuthorities(relays); err != nil {
		c.errorf("cluster.tls.ca", "%v", err)
		return
	}
	own, _ := keyfile.ReadCertificates(cfg.Cluster.TLS.CA)
	for _, ca := range own {
		// This is only a warning: no relay gets a role in the cluster, and requestors[].names still decides who may ask.
		if slices.ContainsFunc(relays, func(relay *x509.Certificate) bool { return certificate.LeadsTo(ca, relay) }) {
			c.warnf("tls.requestor_ca", "has the authority above %q of cluster.tls.ca, so the certificates of agents and operators are valid for relays too; "+
				"name only the relays' own intermediate", ca.Subject)
		}
	}
}
