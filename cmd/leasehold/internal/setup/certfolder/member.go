package certfolder

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// MemberDays is the default lifetime of a certificate, in days.
const MemberDays = 398

// Order says which certificate of the cluster to make.
type Order struct {
	// Holder is the identity in the certificate. Its cluster is taken from the authority. A feeder without sources may feed the source that has
	// the feeder's name.
	Holder mtls.Identity
	Base   string        // name of the files, without ending
	Hosts  []string      // DNS names and addresses, for programs that compare names
	Valid  time.Duration // lifetime; it is shortened to avoid the expiry of other certificates, and never exceeds that of the authority
	// Renew replaces an existing certificate of the same holder. Sources and hosts that are not given are copied from that certificate.
	Renew bool
}

// Issue creates a certificate, and returns the holder's complete identity.
func (f Folder) Issue(o Order) (Issued, mtls.Identity, error) {
	none := mtls.Identity{}
	for _, h := range o.Hosts {
		if kind := certificate.KindOf(h); kind != certificate.DNSName && kind != certificate.AddressName {
			return Issued{}, none, fmt.Errorf("%q is neither a DNS name nor an address", h)
		}
	}
	ca, err := f.Authority()
	if err != nil {
		return Issued{}, none, err
	}
	holder := o.Holder
	holder.Cluster = ca.Cluster
	if holder.Name == "" || slices.Contains(holder.Sources, "") {
		return Issued{}, none, errors.New("the name is empty")
	}
	if o.Renew {
		if o.Hosts, err = f.inheritFromFormer(o.Base, &holder, o.Hosts); err != nil {
			return Issued{}, none, err
		}
	}
	if holder.Role == mtls.Feeder && len(holder.Sources) == 0 {
		holder.Sources = []string{holder.Name}
	}
	valid, err := f.chooseLifetime(ca, o)
	if err != nil {
		return Issued{}, none, err
	}
	pair, err := ca.Issue(authority.Order{Usage: authority.Member, Names: subjectNames(holder, o.Hosts), Valid: valid})
	if err != nil {
		return Issued{}, none, err
	}
	write := f.Write
	if o.Renew {
		write = f.replace
	}
	at, err := write(o.Base, pair)
	if err != nil {
		return Issued{}, none, err
	}
	made, err := newIssued(at, pair)
	return made, holder, err
}

// hostName matches the DNS names that other programs accept in a certificate.
var hostName = regexp.MustCompile(`^\w[\w-]{0,62}(\.\w[\w-]{0,62})*$`)

// subjectNames returns the names for a certificate. The first name is also the common name. A node's certificate includes the node's name if that
// is a valid host name, because Prometheus and curl refuse a server without a host name. If the node's name is not in hosts, it is put first. That
// lets the function Hosts tell it from the given hosts.
func subjectNames(holder mtls.Identity, hosts []string) []string {
	all := append([]string{holder.URI()}, hosts...)
	isHost := hostName.MatchString(holder.Name) || certificate.KindOf(holder.Name) == certificate.AddressName
	given := slices.ContainsFunc(hosts, func(h string) bool { return certificate.Fold(h) == certificate.Fold(holder.Name) })
	if holder.Role == mtls.Node && isHost && !given {
		return slices.Insert(all, 0, holder.Name)
	}
	return all
}

// Hosts returns the Order.Hosts with which a certificate was made.
func Hosts(leaf *x509.Certificate) []string {
	return slices.DeleteFunc(certificate.Names(leaf), func(n string) bool {
		return certificate.KindOf(n) == certificate.URIName || n == certificate.Fold(leaf.Subject.CommonName)
	})
}

// Ensure creates a certificate if there is none, and renews one that is no longer valid or expires soon. An existing certificate must belong
// to the same holder.
func (f Folder) Ensure(o Order) error {
	_, _, err := f.Issue(o)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	ca, err := f.Authority()
	if err != nil {
		return err
	}
	was, leaf, err := f.readHolder(o.Base)
	if err != nil {
		return err
	}
	o.Holder.Cluster = ca.Cluster
	if was.URI() != o.Holder.URI() {
		return fmt.Errorf("%s is the certificate of %q, not of %s", f.Files(o.Base).Certificate, certificate.Names(leaf), o.Holder)
	}
	if ca.staysValid(leaf) {
		return nil
	}
	o.Renew, o.Hosts = true, nil // keep the old hosts: they record the address for which the certificate was made
	_, _, err = f.Issue(o)
	return err
}

// staysValid reports whether the cluster trusts a certificate now and in the next weeks, so that no renewal is needed. A certificate from the
// previous authority counts as valid until it expires. A machine may still use that certificate, so RetireAuthority must still find it in the
// folder.
func (a *Authority) staysValid(leaf *x509.Certificate) bool {
	left := time.Until(leaf.NotAfter)
	if leaf.CheckSignatureFrom(a.own) == nil {
		return left > min(certificate.Soon, time.Until(a.NotAfter())/2) // a new certificate always lasts longer than this
	}
	return left > 0 && slices.ContainsFunc(a.former, func(former *x509.Certificate) bool { return leaf.CheckSignatureFrom(former) == nil })
}

// chooseLifetime returns a lifetime with which a new certificate does not expire at the same time as other certificates in the folder.
func (f Folder) chooseLifetime(ca *Authority, o Order) (time.Duration, error) {
	signed, err := f.signedBy(ca)
	if err != nil {
		return 0, err
	}
	var others []time.Time
	for _, s := range signed {
		if s.file != o.Base+CertEnding {
			others = append(others, s.leaf.NotAfter)
		}
	}
	now := time.Now()
	end := now.Add(o.Valid)
	if end.After(ca.NotAfter()) {
		end = ca.NotAfter()
	}
	return spreadExpiry(now, end, others).Sub(now), nil
}

// readHolder reads a certificate, and returns the identity in it. The identity is empty if the certificate names no role.
func (f Folder) readHolder(base string) (i mtls.Identity, leaf *x509.Certificate, err error) {
	list, err := keyfile.ReadCertificates(f.Files(base).Certificate)
	if err != nil {
		return i, nil, fmt.Errorf("read the former certificate: %w", err)
	}
	for _, u := range list[0].URIs {
		if i, err = mtls.ParseIdentity(u); err == nil {
			break
		}
	}
	return i, list[0], nil
}

// inheritFromFormer fills in what a renewal does not specify from the old certificate. If holder has no sources, it gets the old certificate's
// sources. The function returns hosts, or the old certificate's hosts if hosts is empty. It fails if the old certificate belongs to another holder.
func (f Folder) inheritFromFormer(base string, holder *mtls.Identity, hosts []string) ([]string, error) {
	was, leaf, err := f.readHolder(base)
	if err != nil {
		return nil, err
	}
	if was.Cluster != holder.Cluster || was.Role != holder.Role || was.Name != holder.Name {
		return nil, fmt.Errorf("%s is not the certificate of %s of the cluster %s: it stays as it is", f.Files(base).Certificate, holder, holder.Cluster)
	}
	if len(holder.Sources) == 0 {
		holder.Sources = was.Sources
	}
	if len(hosts) == 0 {
		hosts = Hosts(leaf)
	}
	return hosts, nil
}

// expirySpacing is the desired minimum time between the expiry of two certificates of a cluster.
const expirySpacing = 8 * 24 * time.Hour

// spreadExpiry returns an expiry time that is not later than end, and at least expirySpacing away from each time in others. The certificate keeps
// at least half of its lifetime. If both are not possible, the spacing is reduced.
func spreadExpiry(now, end time.Time, others []time.Time) time.Time {
	others = slices.SortedFunc(slices.Values(others), func(a, b time.Time) int { return b.Compare(a) })
	for distance := expirySpacing; distance > time.Minute; distance /= 2 {
		at := end
		for _, other := range others { // the latest first
			if at.Sub(other).Abs() < distance {
				at = other.Add(-distance - time.Minute) // a minute more, because it takes a moment to sign
			}
		}
		if at.Sub(now) >= end.Sub(now)/2 {
			return at
		}
	}
	return end
}
