package leasequery

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// spare is memory that an answer, or the next one in its place, uses again.
type spare struct {
	cursor     binding.Cursor // the walk before this one
	links      []binding.LinkID
	on         []binding.LinkID // the links that a client was found on
	one        [1]binding.LinkID
	restrictor restrictor
	hidden     hiddenOptions
}

// reselecter is a view whose cursors can be used again.
type reselecter interface {
	// Reselect is like Select, but reuses the memory of old, a cursor that the caller has finished with.
	Reselect(old binding.Cursor, q binding.Query) binding.Cursor
}

// walk begins a walk over what is selected; the walk before it is over.
func (a *Answer) walk() binding.Cursor {
	a.current.order, a.current.next = a.current.order[:0], 0 // of the client that was looked at last
	q := a.selection
	if a.emptied != nil {
		q.Links = a.emptied.walked
	}
	return a.begin(&a.spare.cursor, q)
}

// begin begins a walk with the cursor of an earlier one, which is over.
func (a *Answer) begin(old *binding.Cursor, q binding.Query) binding.Cursor {
	if r, ok := a.view.(reselecter); ok && *old != nil {
		*old = r.Reselect(*old, q)
	} else {
		*old = a.view.Select(q)
	}
	return *old
}

// links is the links that a link-address selects.
func (a *Answer) links(linkAddress netip.Addr) []binding.LinkID {
	a.spare.links = a.view.SelectLinks(a.spare.links[:0], linkAddress)
	return a.spare.links
}

// oneLink is a list of one link for the query, which holds until the next one.
func (a *Answer) oneLink(link binding.LinkID) []binding.LinkID {
	a.spare.one[0] = link
	return a.spare.one[:]
}

// room is the longest message that the answer may have, in octets.
func (a *Answer) room() int { return a.over.room() - a.envelope }

// sortedCodes appends the codes that the option request option of a query lists, each once, in order.
func sortedCodes(dst []dhcpv6.OptionCode, oro []byte) []dhcpv6.OptionCode {
	for ; len(oro) >= 2; oro = oro[2:] {
		dst = append(dst, dhcpv6.OptionCode(binary.BigEndian.Uint16(oro)))
	}
	slices.Sort(dst)
	return slices.Compact(dst)
}
