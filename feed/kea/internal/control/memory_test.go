package control

import (
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

// A Kea that does not tell when it was started is doubted until it has loaded its leases again, as another number shows.
func TestDoubtWithoutAProcess(t *testing.T) {
	var m Memory
	for i, step := range []struct {
		loaded  uint64
		doubt   bool // before the statement
		doubted bool // in it
	}{{7, false, false}, {7, true, true}, {7, false, true}, {0, false, true}, {8, false, false}, {8, false, false}} {
		if step.doubt {
			m.Doubt()
		}
		var begin input.Begin
		m.Begin(&begin, Health{}, func() uint64 { return step.loaded })
		if m.Doubted() != step.doubted || (begin.Memory == step.loaded) == step.doubted {
			t.Errorf("statement %d: doubted %v, memory %d; want %+v", i, m.Doubted(), begin.Memory, step)
		}
	}
}

// A reload that only seems to be one does not end the doubt: Kea still lacks the leases that it has lost.
func TestDoubtOutlastsASeemingReload(t *testing.T) {
	var m Memory
	begin := func(reloads, loaded uint64) uint64 {
		var b input.Begin
		m.Begin(&b, Health{Process: true, reloads: reloads}, func() uint64 { return loaded })
		return b.Memory
	}
	begin(1, 7)
	m.Doubt()
	if memory := begin(2, 7); !m.Doubted() || memory == 7 {
		t.Errorf("with the same load: doubted %v, memory %d", m.Doubted(), memory)
	}
	if memory := begin(3, 8); m.Doubted() || memory != 8 {
		t.Errorf("after a real reload: doubted %v, memory %d", m.Doubted(), memory)
	}
	m.Doubt()
	if begin(4, 0); m.Doubted() {
		t.Error("doubted after a reload of a Kea that tells no number")
	}
}
