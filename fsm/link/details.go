package link

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// details are the parts of a definition that are only shown to operators; see binding.Link.
type details struct {
	title, network string
	addresses      []binding.Range // merged
}

// hasDetails is a flag in the octet "complete" of an encoded definition.
const hasDetails = 2

func (d details) equal(e details) bool {
	return d.title == e.title && d.network == e.network && slices.Equal(d.addresses, e.addresses)
}

func (d details) appendTo(dst []byte) []byte {
	dst = binary.AppendUvarint(appendText(appendText(dst, d.title), d.network), uint64(len(d.addresses)))
	for _, r := range d.addresses {
		dst = append(append(dst, r.First.AsSlice()...), r.Last.AsSlice()...)
	}
	return dst
}

func (r *reader) details() details {
	d := details{title: r.text(), network: r.text(), addresses: make([]binding.Range, r.count(32))}
	for i := range d.addresses {
		if d.addresses[i] = (binding.Range{First: r.addr(), Last: r.addr()}); r.err == nil && !d.addresses[i].Is6() {
			r.fail("address pool %v", d.addresses[i])
		}
	}
	return d
}

// addDetails gives a link the details of its definitions. Where they differ, the first decides.
func (x *set) addDetails(refs []reference) {
	named := ""
	for _, ref := range refs {
		d := ref.definition
		x.title, x.addresses = cmp.Or(x.title, d.title), append(x.addresses, d.addresses...)
		if x.network == "" && d.network != "" {
			x.network, x.networkOf = d.network, ref.source
		}
		if label, _ := d.split(); !strings.HasPrefix(label, "subnet ") { // agents make up such a label for a subnet without a name
			named = cmp.Or(named, strings.TrimPrefix(label, "shared-network "))
		}
	}
	x.title, x.addresses = cmp.Or(x.title, named, x.network), binding.MergeRanges(x.addresses)
}

// Name returns the name that a server's configuration gives the link, or else its shared network. It is empty if there is none.
func (l *Links) Name(id binding.LinkID) string {
	if r := l.record(id); r.set != nil {
		return r.set.title
	}
	return ""
}

// SharedNetwork returns the shared network of an IPv4 link, and the source that defines it. Both are empty if there is none.
func (l *Links) SharedNetwork(id binding.LinkID) (source, name string) {
	if r := l.record(id); r.set != nil {
		return r.set.networkOf, r.set.network
	}
	return "", ""
}

// AddressPools returns the link's pools of IPv6 addresses. They are sorted, and do not overlap. The caller must not change them.
func (l *Links) AddressPools(id binding.LinkID) []binding.Range {
	if r := l.record(id); r.set != nil {
		return r.set.addresses
	}
	return nil
}
