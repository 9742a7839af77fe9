package mtls

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/internal/certificate"
)

// Scheme is that of the URI by which a certificate names a role.
const Scheme = "leasehold"

// Role is what the holder of a certificate may do.
type Role string

// The roles.
const (
	Node     Role = "node"     // a member of the cluster
	Feeder   Role = "feeder"   // sends leases, only those of the sources that it names
	Operator Role = "operator" // administers the cluster
	Reader   Role = "reader"   // looks at status and metrics
	Support  Role = "support"  // a reader who may also search for clients
)

// ErrRole says that a certificate gives its holder no role in this cluster.
var ErrRole = errors.New("no role in this cluster")

// Identity is who a certificate says its holder is.
type Identity struct {
	Cluster string // the cluster's name
	Role    Role
	Name    string
	Sources []string // of a feeder: the sources that it may feed
}

// String is the role and the name, for logs.
func (i Identity) String() string { return string(i.Role) + " " + i.Name }

// MayFeed reports whether the identity in a certificate may send leases of a source itself.
func (i Identity) MayFeed(source string) bool {
	return i.Role == Feeder && slices.Contains(i.Sources, source)
}

func (i Identity) equal(other Identity) bool {
	return i.Cluster == other.Cluster && i.Role == other.Role && i.Name == other.Name && slices.Equal(i.Sources, other.Sources)
}

// URI is how a certificate names the identity: leasehold://CLUSTER/ROLE/NAME. A feeder of other sources than its name has them behind it:
// ?source=kea-a&source=kea-b.
func (i Identity) URI() string {
	u := Scheme + "://" + escapeCluster(i.Cluster) + "/" + string(i.Role) + "/" + url.PathEscape(i.Name)
	if i.Role == Feeder && !slices.Equal(i.Sources, []string{i.Name}) && len(i.Sources) > 0 {
		u += "?" + url.Values{"source": i.Sources}.Encode()
	}
	return u
}

// ParseIdentity reads the identity that a URI in a certificate names.
func ParseIdentity(u *url.URL) (Identity, error) {
	bad := func(why string) (Identity, error) { return Identity{}, fmt.Errorf("%w: %s: %s", ErrRole, u, why) }
	cluster, err := unescapeCluster(u.Host)
	role, name, ok := strings.Cut(strings.TrimPrefix(u.EscapedPath(), "/"), "/")
	if err != nil || !ok || u.Scheme != Scheme || cluster == "" {
		return bad("want " + Scheme + "://CLUSTER/ROLE/NAME")
	}
	i := Identity{Cluster: cluster, Role: Role(role)}
	if i.Name, err = url.PathUnescape(name); err != nil || i.Name == "" {
		return bad("no name")
	}
	switch i.Role {
	case Node, Operator, Reader, Support:
	case Feeder:
		if i.Sources = u.Query()["source"]; len(i.Sources) == 0 {
			i.Sources = []string{i.Name}
		}
	default:
		return bad("no such role")
	}
	return i, nil
}

// escapeCluster writes a cluster's name so that it can be the host of a URI in a certificate, which has to look like a domain name: what a
// domain name cannot have becomes = and two hexadecimal digits.
func escapeCluster(name string) string {
	var b strings.Builder
	for i := range len(name) {
		c := name[i]
		dot := c == '.' && i > 0 && i < len(name)-1 && name[i-1] != '.'
		if dot || c == '-' || c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "=%02X", c)
		}
	}
	return b.String()
}

func unescapeCluster(host string) (string, error) {
	return url.PathUnescape(strings.ReplaceAll(host, "=", "%"))
}

// Grant gives a role to the holders of certificates that name none, from an authority that an operator has already.
type Grant struct {
	Role    Role
	Names   []string // DNS names, URIs, addresses or mail addresses of certificates (see certificate.Names)
	Sources []string // of a feeder
}

// identify returns who the holder of a verified certificate is. hasRole is false where the certificate names no role and no grant gives one.
func identify(c *x509.Certificate, cluster string, grants []Grant) (i Identity, hasRole bool, err error) {
	for _, u := range c.URIs {
		if u.Scheme != Scheme {
			continue
		}
		if hasRole {
			return Identity{}, true, fmt.Errorf("%w: the certificate names more than one", ErrRole)
		}
		if i, err = ParseIdentity(u); err != nil {
			return Identity{}, true, err
		}
		hasRole = true
	}
	if hasRole {
		if cluster != "" && i.Cluster != cluster {
			return Identity{}, true, fmt.Errorf("%w: the certificate is for cluster %q, this is %q", ErrRole, i.Cluster, cluster)
		}
		return i, true, nil
	}
	names := certificate.Names(c)
	for _, g := range grants {
		for _, n := range names {
			if slices.ContainsFunc(g.Names, func(granted string) bool { return certificate.Fold(granted) == certificate.Fold(n) }) {
				return Identity{Cluster: cluster, Role: g.Role, Name: n, Sources: g.Sources}, true, nil
			}
		}
	}
	return Identity{}, false, nil
}
