package pages

import (
	"math"
	"sync"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Ledger has the leases in force that were sent to the cluster since Kea's memory (see feed.Statement) last changed, in some 50 octets each.
// It shows which leases a resync would end by lacking them, so that Kea's statistics are read only for the subnets of these.
// The zero value is ready. Note may be called from any goroutine; the rest belongs to one PageReader at a time.
type Ledger struct {
	mu     sync.Mutex
	leases map[[16]byte]ledgerEntry
	list   uint16 // the number of the list that is being read, or was read last

	memory     uint64
	counted    uint64 // the result of Control.LoadMemory, which identifies when Kea began its statistics; 0 if unknown
	inherited  bool   // an earlier agent may have sent leases with this memory, so the cluster may have leases that the ledger lacks
	doubted    bool   // the last list showed a loss, so the memory will change although Kea has not counted its leases again
	settled    uint32 // when the last complete list began, minus clockError; that list had all of Kea's leases from before this time
	complete   uint16 // the number of the last complete list
	repeated   uint32 // the newest transaction before settled that both the last complete list and this list have
	sent       bool   // whether this list is sent to the cluster; if not, it only checks the previous list
	unreadable int    // how many leases of this list cannot be read
	pools      map[poolID]*pool
}

// ledgerEntry is a lease in force. Times are seconds since 1970.
type ledgerEntry struct {
	at, until uint32 // its last transaction, and when it runs out
	subnet    uint32
	list      uint16 // the number of the last list that had the lease, or during which Note recorded it
	bits      uint8
	kind      binding.Kind
	waiting   bool // the lease is missing from the list, but the cluster keeps it until Kea's statistic proves its removal
}

// poolID names the leases that one of Kea's statistics counts: the addresses of a subnet, or its delegated prefixes.
type poolID struct {
	subnet   uint32
	prefixes bool
}

// pool has what the lists and Kea's statistic show about the leases of one poolID.
type pool struct {
	listed  int64          // the number of leases in this list, including declined addresses as in Kea's statistic
	missing []missingLease // the leases in force that this list lacks

	arrived       int64  // the number of leases that are new since the last complete list
	returned      int64  // how many of the arrived leases are so old that the last complete list should have had them
	oldestArrived uint32 // the oldest transaction of the arrived leases

	sampled string // the time of the statistic's newest sample at the last read; empty before the first read
	spare   int64  // removals that the statistic showed at the last read, but the list did not, because their pages were already read
	excess  int64  // how many lost leases the statistic is known to include
}

// newlyMissing counts the missing leases that the previous list still had.
func (p *pool) newlyMissing() (n int64) {
	for _, m := range p.missing {
		if !m.waiting {
			n++
		}
	}
	return n
}

type missingLease struct {
	address [16]byte
	ledgerEntry
}

func entryOf(r *record.Row, list uint16) ledgerEntry {
	subnet, _ := scan.ParseUint(r.Subnet, math.MaxUint32) // without one it is 0, which Kea does not count
	return ledgerEntry{at: uint32(r.Transaction()), until: uint32(min(r.Until(), math.MaxUint32)), subnet: uint32(subnet), list: list,
		bits: uint8(r.Prefix.Bits()), kind: r.Kind}
}

func (l *Ledger) pool(id poolID) *pool {
	p := l.pools[id]
	if p == nil {
		p = &pool{oldestArrived: math.MaxUint32}
		l.pools[id] = p
	}
	return p
}

func (e ledgerEntry) pool() poolID { return poolID{e.subnet, e.kind == binding.PD} }

// Note takes leases, or their ends, that are sent to the cluster outside of a list.
func (l *Ledger) Note(rows ...record.Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range rows {
		l.set(&rows[i])
	}
}

func (l *Ledger) set(r *record.Row) {
	switch a := r.Prefix.Addr().As16(); {
	case !r.Leased():
		delete(l.leases, a)
	case l.leases != nil: // else no resync has begun: the first one has a memory of its own, or is checked as a whole
		l.leases[a] = entryOf(r, l.list)
	}
}

// setMemory empties the ledger if Kea's memory (see feed.Statement) has changed. known means that the cluster may already have leases with the new memory.
func (l *Ledger) setMemory(memory uint64, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if memory == l.memory {
		return
	}
	if !l.doubted || known {
		l.pools, l.counted = map[poolID]*pool{}, 0
	}
	l.leases, l.memory, l.inherited, l.doubted, l.settled = map[[16]byte]ledgerEntry{}, memory, known, false, 0
}

// beginList begins a list of all leases. sent is false if the list only checks the previous list, and is not sent to the cluster.
func (l *Ledger) beginList(sent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sent = sent; sent {
		l.list++
	}
	for _, p := range l.pools {
		p.listed, p.missing = 0, nil
	}
}

// addListed records leases of the current list, and counts them in their pools.
func (l *Ledger) addListed(rows []record.Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range rows {
		r := &rows[i]
		e := entryOf(r, l.list)
		p := l.pool(e.pool())
		if r.State == record.StateDefault || r.State == record.StateDeclined {
			p.listed++
		}
		a := r.Prefix.Addr().As16()
		switch before, known := l.leases[a]; {
		case !r.Leased():
		case !known && l.sent:
			p.arrived, p.oldestArrived = p.arrived+1, min(p.oldestArrived, e.at)
			if e.at < l.settled {
				p.returned++
			}
		case !known:
			p.oldestArrived = min(p.oldestArrived, e.at)
		case !l.sent:
			before.list = l.list
			l.leases[a] = before
		case before.at == e.at && before.list == l.complete && e.at < l.settled:
			// The cluster takes no lease as proof that may have been given after the last list began.
			l.repeated = max(l.repeated, e.at)
		}
		if l.sent {
			l.set(r)
		}
	}
}

// endList records the leases that the list lacks as missing. If such a lease has expired, it is forgotten instead, because no resync ends it.
func (l *Ledger) endList(now int64, unreadable int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unreadable = unreadable
	for a, e := range l.leases {
		switch {
		case e.list == l.list:
		case int64(e.until) <= now:
			delete(l.leases, a)
		default:
			p := l.pool(e.pool())
			p.missing = append(p.missing, missingLease{a, e})
		}
	}
}

// commit forgets the missing leases, except those whose address is in waiting. began is when the list began, by Kea's clock.
func (l *Ledger) commit(began int64, waiting map[[16]byte]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.pools {
		for _, m := range p.missing {
			switch {
			case l.leases[m.address] != m.ledgerEntry: // it was given again, or has ended
			case waiting[m.address]:
				m.waiting = true
				l.leases[m.address] = m.ledgerEntry
			default:
				delete(l.leases, m.address)
			}
		}
		p.missing, p.arrived, p.returned, p.oldestArrived = nil, 0, 0, math.MaxUint32
	}
	l.settled, l.complete, l.repeated, l.inherited = uint32(began-clockError), l.list, 0, false
}

// clockError is the assumed maximum error of the agent's estimate of Kea's clock, in seconds.
const clockError = 10
