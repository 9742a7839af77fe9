package btree

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Inner nodes know the earliest due time and the newest change below each child. So these searches skip most of the tree.

// SeekDue moves p to the first page that may have an entry which is due at the time clock. It returns false if there is none.
func (t *Tree) SeekDue(p *Path, clock binding.Time) bool {
	p.Depth = t.Height
	n := t.Root
	for d := 0; ; d++ {
		i := 0
		for i < n.N && n.due[i] > clock {
			i++
		}
		if i == n.N {
			return false
		}
		p.Nodes[d], p.At[d] = n, i
		if d == t.Height-1 {
			p.Page, p.Slot = n.Pages[i], 0
			return true
		}
		n = n.kids[i]
	}
}

// Retime makes every bound in the tree of records exact after the history has become shorter.
func (t *Tree) Retime() {
	var p Path
	if !t.Seek(&p, &record.Key{}) {
		return
	}
	for ok := p.Settle(); ok; ok = p.NextPage() {
		t.MakeWritable(&p)
		t.Tighten(&p)
	}
}

// Overdue visits the bindings below one node of the tree that ran out at the time by or earlier. height is the number of levels from this node
// down to the last one above the pages.
func (n *Inner) Overdue(height int, by, history binding.Time, visit func(record.Packed)) {
	for i := range n.N {
		if n.due[i] > by {
			continue
		}
		if height > 1 {
			n.kids[i].Overdue(height-1, by, history, visit)
			continue
		}
		pg := n.Pages[i]
		for j := range pg.Count() {
			for e := range pg.Record(j).All {
				if e.State() == binding.Active && e.Due(history) <= by {
					visit(e)
				}
			}
		}
	}
}

// NextChanged moves p to the first record of the next page that may have a change with a number above after.
func (p *Path) NextChanged(after uint64) bool {
	d := p.Depth - 1
	for {
		n := p.Nodes[d]
		for p.At[d]++; p.At[d] < n.N && n.Newest[p.At[d]] <= after; p.At[d]++ {
		}
		switch {
		case p.At[d] < n.N && d == p.Depth-1:
			p.Page, p.Slot = n.Pages[p.At[d]], 0
			return true
		case p.At[d] < n.N:
			d++
			p.Nodes[d], p.At[d] = n.kids[p.At[d-1]], -1
		case d == 0:
			p.Page = nil
			return false
		default:
			d--
		}
	}
}
