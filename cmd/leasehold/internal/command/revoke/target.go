package revoke

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/revocation"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// parseTarget parses a command's argument: a certificate file, NAME, ROLE/NAME, or the URI of a role. An argument that looks like a path
// must be a readable file. Otherwise a mistyped path would revoke a name that nobody has.
//
// now is this machine's time, not the leader's: certificates are usually made here, too.
func parseTarget(arg string, now time.Time) (*adminv1.RevocationTarget, error) {
	t := &adminv1.RevocationTarget{Name: arg, IssuedBeforeUs: now.UnixMicro()}
	info, err := os.Stat(arg)
	role, name, hasSlash := strings.Cut(arg, "/")
	isFile := err == nil && !info.IsDir()
	hasFileExtension := slices.Contains([]string{".pem", ".crt", ".cer", ".key"}, strings.ToLower(filepath.Ext(arg)))
	looksLikePath := hasSlash && !revocation.IsRole(role) && certificate.KindOf(arg) != certificate.URIName
	switch {
	case isFile, hasFileExtension, looksLikePath:
		c, err := readLeaf(arg)
		if err != nil {
			return nil, fmt.Errorf("%w\nwant the file of a certificate, NAME, or ROLE/NAME with the role node, feeder, operator, reader, support or relay", err)
		}
		return &adminv1.RevocationTarget{Certificate: c.Raw}, nil
	case hasSlash && revocation.IsRole(role):
		t.Role, t.Name = role, name
	case role == mtls.Scheme+":":
		u, err := url.Parse(arg)
		if err != nil {
			return nil, err
		}
		i, err := mtls.ParseIdentity(u)
		if err != nil {
			return nil, err
		}
		t.Role, t.Name = string(i.Role), i.Name
	}
	t.Name = typed.Trim(t.GetName())
	if a, err := typed.Address(t.GetName()); err == nil {
		t.Name = a.String()
	}
	return t, nil
}

// targetOlderThan reads the certificate in file. It returns a revocation target that covers all older certificates of the same holder.
func targetOlderThan(file string) (*adminv1.RevocationTarget, error) {
	c, err := readLeaf(file)
	if err != nil {
		return nil, err
	}
	e, err := revocation.OfCertificate(c)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if !e.HeldBy(c, "") {
		return nil, fmt.Errorf("%s: the certificate has no subject alternative name, so its holder is not known", file)
	}
	return &adminv1.RevocationTarget{Role: e.Role, Name: e.Name, IssuedBeforeUs: certificate.Issued(c).UnixMicro()}, nil
}

// readLeaf returns the leaf certificate of a file. The file may also contain CA certificates.
func readLeaf(file string) (*x509.Certificate, error) {
	list, err := keyfile.ReadCertificates(file)
	if err != nil {
		return nil, err
	}
	leaves := slices.DeleteFunc(slices.Clone(list), func(c *x509.Certificate) bool { return c.IsCA })
	if len(leaves) > 1 {
		return nil, fmt.Errorf("%s has the certificates of %d holders: give each a file of its own", file, len(leaves))
	}
	return append(leaves, list[0])[0], nil
}
