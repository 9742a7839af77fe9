package relays

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// nestedCount counts the delegated prefixes that lie inside another client's prefix. Kea 3 delegates such prefixes after its setting delegated-len has
// changed. The two prefixes must be from the same source. With different sources the nesting may be correct, because a router may delegate parts of its
// own prefix.
type nestedCount struct {
	lengths []int // the lengths of the delegated prefixes in the view, ascending
	leases  uint64
	links   []string
}

func (n *nestedCount) count(view *store.View, c *census, client *binding.Client, e *binding.Entry) {
	for _, bits := range n.lengths {
		if bits >= e.Prefix.Bits() {
			return
		}
		around := binding.Key{Prefix: netip.PrefixFrom(e.Prefix.Addr(), bits).Masked(), Delegated: true}
		if !view.IsLeased(around) || !hasOtherClient(view, around, client, e.Source) {
			continue
		}
		if n.leases++; len(n.links) < maxListed && !slices.Contains(n.links, c.nameOfLink(client.Link)) {
			n.links = append(n.links, c.nameOfLink(client.Link))
		}
		return
	}
}

func hasOtherClient(view *store.View, key binding.Key, client *binding.Client, source uint16) bool {
	var holder binding.Client
	isOfSource := func(e binding.Entry) bool {
		return e.Prefix == key.Prefix && e.State == binding.Active && e.Source == source
	}
	return view.Select(binding.Query{By: binding.ByAddress, Key: key, Only: true}).Next(&holder) &&
		!bytes.Equal(holder.DUID, client.DUID) && slices.ContainsFunc(holder.Entries, isOfSource)
}
