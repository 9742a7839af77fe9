package control

import (
	"cmp"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

// Memory is what is known of what Kea remembers, from one statement to the next: see feed.Statement. It is used by one goroutine at a time.
type Memory struct {
	number  uint64    // 0: none that another statement may have
	of      Health    // of the Kea that made the newest statement
	doubted bool      // its database has lost leases since it loaded them
	loaded  uint64    // what Kea told last of when it loaded them; 0: nothing
	asked   time.Time // when it told that
}

// Begin notes in the begin of a statement what a Kea remembers that has just said how it is. That is something else when Kea has loaded its
// leases since the statement before, as it does at its start and when it reads its configuration: it may lack some. load gives the number for
// that, if Kea tells it; 0: it does not. known tells that the cluster may know the number already.
func (m *Memory) Begin(b *input.Begin, h Health, load func() uint64) (known bool) {
	told := h.Process && m.of.Process
	same := told && !h.loaded(m.of)
	known = m.number != 0 && same
	if !known {
		if !m.doubted || !same {
			before := m.loaded
			m.asked, m.loaded = time.Now(), load()
			// The same number proves that Kea has not loaded its leases again, also if a step of its clock looks like a reload.
			m.doubted = m.doubted && (m.loaded == 0 && !told || m.loaded != 0 && m.loaded == before)
		}
		m.number = 0
		if !m.doubted {
			m.number = m.loaded
		}
		known = m.number != 0
		m.number = cmp.Or(m.number, feed.NewMemory())
	}
	const late = time.Second // Kea counts the seconds of the clock that have begun: just after its start it may say 1
	b.Memory, b.Since, b.Loaded = m.number, h.Reloaded.earliest, h.Reloaded.latest.Add(late)
	if h.restarted(m.of) {
		b.Since, b.Loaded = h.Started.earliest, h.Started.latest.Add(late)
	}
	if m.doubted && !known {
		b.Loaded = time.Now() // nobody knows when it lost its leases
	}
	m.of = h
	return known
}

// Reloaded reports whether Kea has loaded its leases again so soon after the last time that its status, which has whole seconds, may not
// show it. Then the next statement gets the new number. load is that of Begin; it is called only while this can have happened.
func (m *Memory) Reloaded(load func() uint64) bool {
	const blind = 2 * time.Second
	if m.loaded == 0 || m.asked.After(m.of.Reloaded.latest.Add(blind)) {
		return false
	}
	m.asked = time.Now()
	if loaded := load(); loaded == 0 || loaded == m.loaded {
		return false
	}
	m.number, m.doubted = 0, false
	return true
}

// Doubt gives the next statement a new number, because Kea may have lost leases since it loaded them.
func (m *Memory) Doubt() { m.number, m.doubted = 0, true }

// Doubted tells whether Kea has lost leases since it loaded them, as of the newest statement.
func (m *Memory) Doubted() bool { return m.doubted }

// restarted tells whether Kea was restarted since it was seen before.
func (h *Health) restarted(before Health) bool {
	return h.Process && before.Process && (h.Pid != before.Pid || h.Started.After(before.Started))
}

// loaded tells whether Kea has loaded its leases since it was seen before.
func (h *Health) loaded(before Health) bool {
	return h.restarted(before) || h.Process && before.Process && (h.reloads != before.reloads || h.Reloaded.After(before.Reloaded))
}
