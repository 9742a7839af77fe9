package control

import (
	"time"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

// Memory keeps the feed.Statement.Memory of Kea's lists, from one resync to the next. It is used by one goroutine at a time.
type Memory struct {
	number  uint64    // the current feed.Statement.Memory; if it is 0, the next resync gets a new number
	of      Health    // Kea's status at the newest resync
	doubted bool      // Kea's database has lost leases since Kea loaded them
	loaded  uint64    // the last result of the function load that Begin and Reloaded are given
	asked   time.Time // when load was called
	seen    time.Time // when the first resync after Kea's newest load began
}

// Begin sets the Memory, Since and Loaded of b for a Kea with the fresh status h. The memory changes when Kea has loaded its leases again, at a start
// or a reload, because it may then lack some. load returns Kea's own number for that load, or 0. known means that the cluster may have the memory.
func (m *Memory) Begin(b *input.Begin, h Health, load func() uint64) (known bool) {
	haveTimes := h.Process && m.of.Process
	same := haveTimes && !h.loadedSince(m.of)
	known = m.number != 0 && same
	if !known {
		if !m.doubted || !same {
			before := m.loaded
			m.asked, m.loaded = time.Now(), load()
			// The same number proves that Kea has not loaded its leases again, also if a step of its clock looks like a reload.
			m.doubted = m.doubted && (m.loaded == 0 && !haveTimes || m.loaded != 0 && m.loaded == before)
		}
		m.number, known = m.loaded, m.loaded != 0 && !m.doubted
		if !known {
			m.number = loss.SpareMemory()
		}
	}
	const late = time.Second // Kea counts begun seconds, so just after its start it may report 1
	b.Memory, b.Since, b.Loaded = m.number, h.Reloaded.earliest, h.Reloaded.latest.Add(late)
	if h.restartedSince(m.of) {
		b.Since, b.Loaded = h.Started.earliest, h.Started.latest.Add(late)
	}
	if !same {
		m.seen = time.Now()
	}
	if limit := m.seen.Add(late); b.Loaded.After(limit) { // Kea's clock was set back
		b.Loaded = limit
	}
	if m.doubted && !known {
		b.Loaded = time.Now() // nobody knows when it lost its leases
	}
	m.of = h
	return known
}

// Reloaded reports whether Kea has loaded its leases again so soon after the last time that its status, which has whole seconds, may not
// show it. Then the next resync gets the new number. load is that of Begin; it is called only while this can have happened.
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

// Doubt gives the next resync a new number, because Kea may have lost leases since it loaded them.
func (m *Memory) Doubt() { m.number, m.doubted = 0, true }

// Doubted reports whether Kea has lost leases since it loaded them, as of the newest resync.
func (m *Memory) Doubted() bool { return m.doubted }

func (h *Health) restartedSince(before Health) bool {
	return h.Process && before.Process && (h.Pid != before.Pid || h.Started.replaces(before.Started))
}

// loadedSince reports whether Kea has loaded its leases again, by a restart or a reload, between the older status before and h.
func (h *Health) loadedSince(before Health) bool {
	return h.restartedSince(before) || h.Process && before.Process && (h.reloads != before.reloads || h.Reloaded.replaces(before.Reloaded))
}
