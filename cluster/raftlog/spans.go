package raftlog

import (
	"cmp"
	"slices"
)

// span is the indexes from first to last, both included.
type span struct{ first, last uint64 }

// spans are the indexes that the log has, in order and apart from each other. Raft leaves a gap when it installs a snapshot; mostly there is one
// span. The methods return new ones, and do not change the old.
type spans []span

// ends returns the first and the last index; 0 and 0 if there is none.
func (s spans) ends() (first, last uint64) {
	if len(s) == 0 {
		return 0, 0
	}
	return s[0].first, s[len(s)-1].last
}

// without returns the spans without the indexes of cut.
func (s spans) without(cut span) (out spans) {
	for _, x := range s {
		if x.first < cut.first {
			out = append(out, span{x.first, min(x.last, cut.first-1)})
		}
		if x.last > cut.last {
			out = append(out, span{max(x.first, cut.last+1), x.last})
		}
	}
	return out
}

// with returns the spans with one more index.
func (s spans) with(index uint64) (out spans) {
	all := append(slices.Clip(s), span{index, index})
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	for _, x := range all {
		if n := len(out) - 1; n >= 0 && x.first <= out[n].last+1 {
			out[n].last = max(out[n].last, x.last)
		} else {
			out = append(out, x)
		}
	}
	return out
}
