package slab

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// leaf does not divide a page of the system, so used and free values share pages.
type leaf [760]byte

// trimAll calls Trim until nothing is left to do, and returns how many calls that took.
func trimAll[T any](p *Pool[T]) (calls int) {
	for ; len(p.back) > 0 || p.untidy > 0; calls++ {
		p.Trim(p.trimmed.Add(stepEvery))
	}
	return calls
}

func filled(octet byte) (v leaf) {
	for i := range v {
		v[i] = octet
	}
	return v
}

// TestUsedValuesStay gets, puts and trims at random. No value has two users or loses its content, and in the end no slab is left.
func TestUsedValuesStay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var p Pool[leaf]
		var order []*leaf
		content := map[*leaf]byte{}
		t.Repeat(map[string]func(*rapid.T){
			"get": func(t *rapid.T) {
				for range rapid.IntRange(1, 2*slabValues).Draw(t, "values") {
					v := p.Get()
					if content[v] != 0 {
						t.Fatal("a used value was handed out")
					}
					content[v] = byte(1 + len(order)%255)
					*v, order = filled(content[v]), append(order, v)
				}
			},
			"put": func(t *rapid.T) {
				keep, i := rapid.IntRange(1, 40).Draw(t, "keep one in"), 0
				order = slices.DeleteFunc(order, func(v *leaf) bool {
					if i++; i%keep == 0 {
						return false
					}
					delete(content, v)
					p.Put(v)
					return true
				})
			},
			"trim": func(t *rapid.T) {
				p.Trim(p.trimmed.Add(time.Duration(rapid.IntRange(0, 20).Draw(t, "steps")) * stepEvery))
				for v, octet := range content {
					if *v != filled(octet) || p.Used() != len(content) {
						t.Fatalf("%d values are used, want %d; one of %x has %x", p.Used(), len(content), octet, *v)
					}
				}
			},
		})
		for v := range maps.Keys(content) {
			p.Put(v)
		}
		if trimAll(&p); len(p.slabs) != 0 || p.untidy != 0 {
			t.Fatalf("%d slabs are left, %d are counted as untidy", len(p.slabs), p.untidy)
		}
	})
}

// halfUsed returns a pool of so many slabs, of whose values every second one was put back.
func halfUsed(slabs int) *Pool[leaf] {
	p := new(Pool[leaf])
	values := make([]*leaf, slabs*slabValues)
	for i := range values {
		values[i] = p.Get()
	}
	for i := 0; i < len(values); i += 2 {
		p.Put(values[i])
	}
	return p
}

func TestFreeValuesAreUsedBeforeNewSlabs(t *testing.T) {
	p := halfUsed(20)
	p.Trim(p.trimmed.Add(stepEvery)) // some are free in their slabs, the others only put back
	for range 10 * slabValues {
		p.Get()
	}
	if len(p.slabs) != 20 {
		t.Errorf("%d slabs for the values of 20", len(p.slabs))
	}
}

// TestTrimGoesInSteps checks that no call does work that grows with the pool: its caller holds up others meanwhile.
func TestTrimGoesInSteps(t *testing.T) {
	const slabs = 128
	p := halfUsed(slabs)
	now := time.Now()
	for range 100 {
		p.Trim(now)
	}
	if want := slabs*slabValues/2 - mostSteps*stepValues; len(p.back) != want {
		t.Errorf("after 100 calls at one moment %d values are left to sort, want %d", len(p.back), want)
	}
	if calls := trimAll(p); calls < slabs {
		t.Errorf("%d calls tidied %d slabs", calls, slabs)
	}
}

func TestValuePutBackTwicePanics(t *testing.T) {
	p := halfUsed(1)
	p.Put(p.back[0])
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	trimAll(p)
}
