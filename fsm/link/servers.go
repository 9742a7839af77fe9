package link

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Server describes a source that defines an IPv4 link, and that source's pools on the link. Two servers may share a subnet, each with
// different pools.
type Server struct {
	Source string
	Agent  string         // the agent of the source whose server has the link; empty if that is not known
	Pools  []netip.Prefix // the source's pools on the link, sorted
}

// Servers returns the sources that define an IPv4 link. It returns nil for any other link. The caller must not change the slice.
func (l *Links) Servers(id binding.LinkID) []Server {
	if r := l.record(id); r.set != nil {
		return r.set.servers
	}
	return nil
}

// Containing iterates over the links that a source defines and that have a prefix containing the address. The longest prefix comes first.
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

// Defines reports whether a source defines any link. Retired definitions do not count.
func (t *Table) Defines(source string) bool {
	s := t.sources[source]
	return s != nil && (len(s.leaving) > s.due || slices.ContainsFunc(s.cohorts, func(c *cohort) bool { return !c.retired() }))
}
