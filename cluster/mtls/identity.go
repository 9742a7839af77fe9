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

// Scheme is the scheme of the URI that holds the role in a certificate: leasehold://CLUSTER/ROLE/NAME.
const Scheme = "leasehold"

// Role decides what the holder of a certificate may do. Package access has the rules.
type Role string

// The roles that a certificate can give its holder.
const (
	Node     Role = "node"     // a member of the cluster
	Feeder   Role = "feeder"   // sends leases, but only for the sources listed in Identity.Sources
	Operator Role = "operator" // administers the cluster
	Reader   Role = "reader"   // reads status and metrics
	Support  Role = "support"  // a reader who may also search for clients
)

// ErrRole means that a certificate gives its holder no role in this cluster, or the wrong role for the connection.
var ErrRole = errors.New("no role in this cluster")

// Identity describes the holder of a certificate: the cluster, the role and the name.
type Identity struct {
	Cluster string // the cluster's name
	Role    Role
	Name    string
	Sources []string // for a feeder: the sources whose leases it may send
}

// String returns the role and the name, such as "operator alice".
func (i Identity) String() string { return string(i.Role) + " " + i.Name }

// MayFeed reports whether i is a feeder that may send the leases of source.
func (i Identity) MayFeed(source string) bool {
	return i.Role == Feeder && slices.Contains(i.Sources, source)
}

func (i Identity) equal(other Identity) bool {
	return i.Cluster == other.Cluster && i.Role == other.Role && i.Name == other.Name && slices.Equal(i.Sources, other.Sources)
}

// URI returns the identity as it is written in a certificate: leasehold://CLUSTER/ROLE/NAME. For a feeder, the sources follow as a query
// string: ?source=kea-a&source=kea-b. The query string is omitted if the feeder has only one source, and that source has the same name as
// the feeder.
func (i Identity) URI() string {
	u := Scheme + "://" + escapeCluster(i.Cluster) + "/" + string(i.Role) + "/" + url.PathEscape(i.Name)
	if i.Role == Feeder && !slices.Equal(i.Sources, []string{i.Name}) && len(i.Sources) > 0 {
		u += "?" + url.Values{"source": i.Sources}.Encode()
	}
	return u
}

// ParseIdentity parses a certificate's URI in the format of Identity.URI. Its errors wrap ErrRole.
func ParseIdentity(u *url.URL) (Identity, error) {
	bad := func(why string) (Identity, error) { return Identity{}, fmt.Errorf("%w: %s: %s", ErrRole, u, why) }
	cluster, err := unescapeCluster(u.Host)
	role, name, ok := strings.Cut(strings.TrimPrefix(u.EscapedPath(), "/"), "/")
	if err != nil || !ok || u.Scheme != Scheme || cluster == "" {
		return bad("want " + Scheme + "://CLUSTER/ROLE/NAME")
	}
	i := Identity{Cluster: cluster, Role: Role(role)}
	i.Name, err = url.PathUnescape(name)
	if err != nil || i.Name == "" {
		return bad("no name")
	}
	switch i.Role {
	case Node, Operator, Reader, Support:
	case Feeder:
		i.Sources = u.Query()["source"]
		if len(i.Sources) == 0 {
			i.Sources = []string{i.Name}
		}
	default:
		return bad("no such role")
	}
	return i, nil
}

// escapeCluster escapes a cluster's name for the host part of a certificate's URI, which must look like a domain name. Each octet
// that is not allowed in a domain name becomes = and two hexadecimal digits.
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

// Grant assigns a role to certificates that contain no role, such as certificates from the operator's existing certificate authority.
type Grant struct {
	Role    Role
	Names   []string // the DNS names, URIs, IP addresses or mail addresses that get the role (see certificate.Names)
	Sources []string // for the role Feeder: the sources whose leases the holder may send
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
