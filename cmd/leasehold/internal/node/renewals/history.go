package renewals

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The history of all groups has the same bars. They become wider as a node runs longer, until they cover six hours.
const (
	bars         = 60
	narrowestBar = binding.Time(10_000)
	widening     = 6
	widestBar    = narrowestBar * widening * widening
)

// bar counts the transactions that came in a time, and the renewals that did not. The counts stop at their maximum.
type bar struct{ came, missed uint16 }

func (b *bar) add(came, missed uint32) {
	b.came, b.missed = uint16(min(uint32(b.came)+came, math.MaxUint16)), uint16(min(uint32(b.missed)+missed, math.MaxUint16))
}

// history has the bars of a group, the oldest first.
type history [bars]bar

// timeline says which times the bars of all histories have.
type timeline struct {
	first, width binding.Time // when the first bar begins; the width of each, in milliseconds
}

// advance returns the index of the bar of a time. If there is no room for it, it returns a function that makes the room in a history.
func (l *timeline) advance(now binding.Time) (index int, makeRoom func(*history)) {
	if l.width == 0 || now < l.first {
		*l = timeline{now, narrowestBar}
	}
	old := *l
	for l.width < widestBar && now >= l.first+bars*l.width {
		l.width *= widening
	}
	if over := (now-l.first)/l.width - (bars - 1); over > 0 {
		l.first += over * l.width
	}
	if index = int((now - l.first) / l.width); *l == old {
		return index, nil
	}
	return index, func(h *history) {
		before := *h
		*h = history{}
		for i, b := range before {
			if t := old.first + binding.Time(i)*old.width; t >= l.first {
				h[(t-l.first)/l.width].add(uint32(b.came), uint32(b.missed))
			}
		}
	}
}
