package link

import (
	"iter"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Server is a source that defines an IPv4 link, with its pools on that link. Two servers may share a subnet, each with different pools.
type Server struct {
	Source string
	Pools  []netip.Prefix // the source's pools on the link, sorted
}

// Servers returns the sources that define an IPv4 link, or nil for any other link. The caller must not change them.
func (l *Links) Servers(id binding.LinkID) []Server {
	if r := l.record(id); r.set != nil {
		return r.set.servers
	}
	return nil
}

// Containing iterates over all configured links with a prefix that contains the address, longest prefix first.
func (l *Links) Containing(a netip.Addr) iter.Seq[binding.LinkID] {
	return func(yield func(binding.LinkID) bool) {
		k := addrKey(a)
		var room [4]binding.LinkID
		for _, length := range l.configured.longer[k.family] {
			for _, id := range l.configured.appendHaving(room[:0], k.cut(length)) {
				if !yield(id) {
					return
				}
			}
		}
	}
}

// Defines reports whether a source defines any link.
func (t *Table) Defines(source string) bool { return t.sources[source] != nil }
