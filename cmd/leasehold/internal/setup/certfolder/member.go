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

// MemberDays is how many days a certificate lasts unless somebody says otherwise.
const MemberDays = 398

// Order says which certificate of the cluster to make.
type Order struct {
	// Holder is who shows it. The authority knows the cluster, and a feeder without sources may feed that of its name.
	Holder mtls.Identity
	Base   string        // name of the files, without ending
	Hosts  []string      // DNS names and addresses, for programs that compare names
	Valid  time.Duration // it ends a little earlier where others end on that day, and with the authority at the latest
	// Renew puts it in the place of a former one of the same holder, whose sources and hosts count where none are given.
	Renew bool
}

// Issue makes a certificate, and says whose it is.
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
		if o.Hosts, err = f.former(o.Base, &holder, o.Hosts); err != nil {
			return Issued{}, none, err
		}
	}
	if holder.Role == mtls.Feeder && len(holder.Sources) == 0 {
		holder.Sources = []string{holder.Name}
	}
	valid, err := f.valid(ca, o)
	if err != nil {
		return Issued{}, none, err
	}
	pair, err := ca.Issue(authority.Order{Usage: authority.Member, Names: names(holder, o.Hosts), Valid: valid})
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
	made, err := issued(at, pair)
	return made, holder, err
}

// hostName matches what other programs accept as a DNS name in a certificate.
var hostName = regexp.MustCompile(`^\w[\w-]{0,62}(\.\w[\w-]{0,62})*$`)

// names returns the names of a certificate; the first is also its common name. A node's name is always among them if it can be a host:
// Prometheus and curl refuse a server without one. Where it is not one of hosts it comes first, so that Hosts can tell.
func names(holder mtls.Identity, hosts []string) []string {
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

// Ensure makes a certificate where there is none that lasts. One that is there must be the same holder's.
func (f Folder) Ensure(o Order) error {
	_, _, err := f.Issue(o)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	ca, err := f.Authority()
	if err != nil {
		return err
	}
	was, leaf, err := f.holder(o.Base)
	if err != nil {
		return err
	}
	o.Holder.Cluster = ca.Cluster
	if was.URI() != o.Holder.URI() {
		return fmt.Errorf("%s is the certificate of %q, not of %s", f.Files(o.Base).Certificate, certificate.Names(leaf), o.Holder)
	}
	if ca.lasts(leaf) {
		return nil
	}
	o.Renew, o.Hosts = true, nil // it keeps the hosts: they tell for which address it was made
	_, _, err = f.Issue(o)
	return err
}

// lasts tells whether the cluster believes a certificate, also for the next weeks. One that the former authority has signed counts until it ends:
// a machine may still show it, and RetireAuthority must find it.
func (a *Authority) lasts(leaf *x509.Certificate) bool {
	left := time.Until(leaf.NotAfter)
	if leaf.CheckSignatureFrom(a.own) == nil {
		return left > min(certificate.Soon, time.Until(a.NotAfter())/2) // a new one lasts longer than that
	}
	return left > 0 && slices.ContainsFunc(a.former, func(former *x509.Certificate) bool { return leaf.CheckSignatureFrom(former) == nil })
}

// valid is how long a certificate is to last, so that it ends apart from the others.
func (f Folder) valid(ca *Authority, o Order) (time.Duration, error) {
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
	return apart(now, end, others).Sub(now), nil
}

// holder is whom the certificate of the files is for; nobody where it names no role.
func (f Folder) holder(base string) (i mtls.Identity, leaf *x509.Certificate, err error) {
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

// former looks at the certificate that is to be renewed: it must be the same holder's, whose hosts and sources count where none are given.
func (f Folder) former(base string, holder *mtls.Identity, hosts []string) ([]string, error) {
	was, leaf, err := f.holder(base)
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

// endsApart is how far apart certificates of one cluster end at least.
const endsApart = 8 * 24 * time.Hour

// apart moves an end to an earlier time that is far enough from others. Where there are too many, the certificate lasts at least half as long
// as it was to, and its end is as far from others as that allows.
func apart(now, end time.Time, others []time.Time) time.Time {
	others = slices.SortedFunc(slices.Values(others), func(a, b time.Time) int { return b.Compare(a) })
	for distance := endsApart; distance > time.Minute; distance /= 2 {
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
