package link

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestSortedEqualsASortedSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var set *sorted[int]
		var want []int
		for _, x := range rapid.SliceOfN(rapid.IntRange(1, 100), 200, 400).Draw(t, "items") {
			old, was := set, slices.Clone(want)
			at, found := slices.BinarySearch(want, x)
			if got := set.from(x, cmp.Compare); got != append(slices.Clip(want), 0)[at] {
				t.Fatalf("from %d in %v: %d", x, want, got)
			}
			if found {
				set, want = set.without(x, cmp.Compare), slices.Delete(want, at, at+1)
			} else {
				set, want = set.with(x, cmp.Compare), slices.Insert(want, at, x)
			}
			if got := slices.Collect(set.all); !slices.Equal(got, want) || !slices.Equal(old.appendTo(nil), was) || !balanced(set) {
				t.Fatalf("after %d: %v, want %v; before: %v, want %v; balanced: %v", x, got, want, old.appendTo(nil), was, balanced(set))
			}
		}
	})
}

func balanced(s *sorted[int]) bool {
	return s == nil || s.levels <= min(s.left.height(), s.right.height())+2 && balanced(s.left) && balanced(s.right)
}
