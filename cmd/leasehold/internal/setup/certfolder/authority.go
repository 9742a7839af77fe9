package certfolder

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// AuthorityDays is the default lifetime of an authority, in days.
const AuthorityDays = 3650

// Authority signs the certificates of one cluster.
type Authority struct {
	*authority.Authority
	Cluster string              // the name of the cluster
	own     *x509.Certificate   // the authority's certificate
	former  []*x509.Certificate // the certificate of the previous authority; RetireAuthority removes it
}

// Issued is a new certificate and its expiry time. Its JSON form is what commands print.
type Issued struct {
	Files
	NotAfter time.Time `json:"not_after"`
}

func newIssued(at Files, pair authority.Pair) (Issued, error) {
	list, err := certificate.Parse(pair.Certificate)
	if err != nil {
		return Issued{}, err
	}
	return Issued{at, list[0].NotAfter.UTC()}, nil
}

// NewAuthority makes the authority of a cluster, and the folder.
func (f Folder) NewAuthority(cluster string, valid time.Duration) (Issued, error) {
	_, pair, err := authority.New(cluster+certificate.ClusterAuthority, valid)
	if err != nil {
		return Issued{}, err
	}
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return Issued{}, fmt.Errorf("make the folder of certificates: %w", err)
	}
	at, err := f.Write(ClusterCA, pair)
	if err != nil {
		return Issued{}, err
	}
	return newIssued(at, pair)
}

// Authority reads the cluster's authority from its files.
func (f Folder) Authority() (*Authority, error) {
	pair, err := f.Read(ClusterCA)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's authority, which `leasehold tls cluster-ca` makes: %w", err)
	}
	a, err := authority.Parse(pair)
	if err != nil {
		return nil, err
	}
	list, err := certificate.Parse(pair.Certificate)
	if err != nil {
		return nil, err
	}
	cluster, ok := strings.CutSuffix(list[0].Subject.CommonName, certificate.ClusterAuthority)
	if !ok {
		return nil, fmt.Errorf("%s was not made by `leasehold tls cluster-ca`", f.authorityFile())
	}
	return &Authority{Authority: a, Cluster: cluster, own: list[0], former: list[1:]}, nil
}

// EnsureAuthority creates the cluster's authority if there is none. An existing authority must belong to the same cluster.
func (f Folder) EnsureAuthority(cluster string) error {
	a, err := f.Authority()
	if errors.Is(err, fs.ErrNotExist) {
		_, err = f.NewAuthority(cluster, AuthorityDays*24*time.Hour)
		return err
	}
	if err == nil && a.Cluster != cluster {
		err = fmt.Errorf("%s is the authority of the cluster %q, not of %q", f.authorityFile(), a.Cluster, cluster)
	}
	return err
}

func (f Folder) authorityFile() string { return f.Files(ClusterCA).Certificate }

// signedFile is a certificate that an authority of the cluster has signed, with the name of its file.
type signedFile struct {
	file string
	leaf *x509.Certificate
}

// signedBy lists the certificates in the folder that were signed by the current or the previous authority.
func (f Folder) signedBy(ca *Authority) ([]signedFile, error) {
	files, err := os.ReadDir(string(f))
	if err != nil {
		return nil, fmt.Errorf("look for the other certificates: %w", err)
	}
	var out []signedFile
	for _, file := range files {
		if filepath.Ext(file.Name()) != CertEnding {
			continue
		}
		// A file that cannot be read is skipped. It is a folder, or it belongs to another user.
		if list, err := keyfile.ReadCertificates(filepath.Join(string(f), file.Name())); err == nil && !list[0].IsCA && bytes.Equal(list[0].RawIssuer, ca.own.RawSubject) {
			out = append(out, signedFile{file.Name(), list[0]})
		}
	}
	return out, nil
}

// RenewAuthority creates a new authority for the same cluster, which signs from now on. The certificate file holds the new authority and then
// the former one, so that users of this file trust both.
func (f Folder) RenewAuthority(valid time.Duration) (Issued, error) {
	ca, err := f.Authority()
	if err != nil {
		return Issued{}, err
	}
	if len(ca.former) > 0 {
		return Issued{}, fmt.Errorf("%s has a former authority already: take that away first, with --retire", f.authorityFile())
	}
	_, pair, err := authority.New(ca.Cluster+certificate.ClusterAuthority, valid)
	if err != nil {
		return Issued{}, err
	}
	at, err := f.replace(ClusterCA, authority.Pair{Certificate: slices.Concat(pair.Certificate, encodePEM(ca.own)), Key: pair.Key})
	if err != nil {
		return Issued{}, err
	}
	return newIssued(at, pair)
}

// RetireAuthority removes the former authority. It fails if the folder has an unexpired certificate that the former authority has signed.
func (f Folder) RetireAuthority() (Issued, error) {
	ca, err := f.Authority()
	if err != nil {
		return Issued{}, err
	}
	if len(ca.former) == 0 {
		return Issued{}, fmt.Errorf("%s has no former authority", f.authorityFile())
	}
	signed, err := f.signedBy(ca)
	if err != nil {
		return Issued{}, err
	}
	var left []string
	for _, s := range signed {
		if s.leaf.CheckSignatureFrom(ca.own) != nil && time.Now().Before(s.leaf.NotAfter) {
			left = append(left, s.file)
		}
	}
	if len(left) > 0 {
		return Issued{}, fmt.Errorf("the former authority has signed %s: renew them first, and remove those that nobody shows any more", strings.Join(left, ", "))
	}
	pair, err := f.Read(ClusterCA)
	if err != nil {
		return Issued{}, err
	}
	pair.Certificate = encodePEM(ca.own)
	at, err := f.replace(ClusterCA, pair)
	if err != nil {
		return Issued{}, err
	}
	return newIssued(at, pair)
}

func encodePEM(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}
