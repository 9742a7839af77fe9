package querylog

import (
	"container/list"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Size limits of a Log. When a limit is reached, the least recently written entry is evicted.
const (
	MaxRequestors = 4096 // maximum number of records for source addresses that are in the policy
	MaxStrangers  = 256  // maximum number of records for addresses outside the policy; senders of test queries have a table of the same size
	MaxOutcomes   = 16   // maximum number of outcomes for one source address
)

// From identifies the sender of a query.
type From struct {
	Address  netip.Addr
	Names    []string // the names in the sender's TLS certificate
	Stranger bool     // true if the policy does not allow the sender

	NotBefore, NotAfter int64 // when its certificate begins and ends, in seconds since 1970; 0 without one
}

// Record holds the recent query outcomes of one requestor. Log.Records can return several Records for one address.
type Record struct {
	From
	Outcomes []Outcome // sorted from newest to oldest
}

// Log records the recent queries to one node. It is safe for concurrent use. A nil Log records nothing.
type Log struct {
	since                         time.Time
	requestors, strangers, trials table
	answers, failures             atomic.Uint64 // see Totals

	mu      sync.Mutex
	running map[*Progress]struct{} // running subscriptions; the server's limit of subscriptions bounds the size
}

// New makes an empty Log.
func New() *Log {
	return &Log{
		since: time.Now(), running: map[*Progress]struct{}{},
		requestors: table{limit: MaxRequestors}, strangers: table{limit: MaxStrangers}, trials: table{limit: MaxStrangers},
	}
}

// Since returns the time when the Log was created.
func (l *Log) Since() time.Time { return l.since }

// Totals returns the number of queries that were answered completely, and the number that were refused or cut off. It does not count
// queries from senders outside the policy, or test queries (see TrialDUID). The end of a subscription does not count as a failure.
func (l *Log) Totals() (answers, failures uint64) { return l.answers.Load(), l.failures.Load() }

// Add records the outcome of a query. It copies o, so the caller may reuse o. If a UDP query came from a sender that is not in the policy,
// Add does not wait for the log's mutex. So during a flood of such queries, some outcomes are not recorded.
func (l *Log) Add(from From, o *Outcome) {
	if l == nil {
		return
	}
	t := &l.requestors
	switch {
	case from.Stranger:
		t = &l.strangers
	case o.Trial:
		t = &l.trials
	case o.End == Complete || o.Status == dhcpv6.StatusNotConfigured:
		l.answers.Add(uint64(max(o.Count, 1)))
	case o.End != CutOff || o.Kind != Subscription:
		l.failures.Add(uint64(max(o.Count, 1)))
	}
	if !from.Stranger || o.Kind != UDP {
		t.mu.Lock()
	} else if !t.mu.TryLock() {
		return
	}
	r := t.record(from.Address)
	if len(from.Names) == 0 {
		from.Names, from.NotBefore, from.NotAfter = r.Names, r.NotBefore, r.NotAfter // a failed handshake has no names: keep the known ones
	}
	r.From = from
	r.add(o)
	t.mu.Unlock()
}

// Resolve sets Outcome.Resolved in those outcomes of an address for which the callback "is" returns true. So the knowledge outlives the
// record of the later answer, which another node may have given. In a full record, it also resolves the outcomes that these stand for:
// see Record.IsSpare.
func (l *Log) Resolve(address netip.Addr, is func(*Outcome) bool) {
	t := &l.requestors
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.byAddress[address]
	if e == nil {
		return
	}
	r := e.Value.(*Record)
	for i := range r.Outcomes {
		if o := &r.Outcomes[i]; is(o) {
			o.Resolved = true
			for j := i + 1; j < len(r.Outcomes); j++ {
				if r.IsSpare(j) && o.alike(&r.Outcomes[j]) {
					r.Outcomes[j].Resolved = true
				}
			}
		}
	}
}

// Records returns a copy of all records, including running subscriptions. A record can have several outcomes that differ only in the
// queried value (such as the address or link). If the argument brief is true, only the newest of these outcomes is returned.
func (l *Log) Records(brief bool) (out []Record) {
	for _, t := range []*table{&l.requestors, &l.strangers, &l.trials} {
		out = t.appendRecords(out, brief)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	out = slices.Grow(out, len(l.running))
	for p := range l.running {
		out = append(out, Record{From: p.from, Outcomes: []Outcome{p.outcome()}})
	}
	return out
}

// table is an LRU cache of records by source address.
type table struct {
	limit int

	mu        sync.Mutex
	byAddress map[netip.Addr]*list.Element
	order     list.List // of *Record, the newest first
}

// record returns the record of an address. If the table is full, a new address reuses the oldest record. mu is held.
func (t *table) record(a netip.Addr) *Record {
	e := t.byAddress[a]
	if e == nil {
		if t.byAddress == nil {
			t.byAddress = map[netip.Addr]*list.Element{}
		}
		if len(t.byAddress) < t.limit {
			t.order.PushBack(&Record{})
		}
		e = t.order.Back()
		r := e.Value.(*Record)
		delete(t.byAddress, r.Address)
		*r = Record{Address: a, Outcomes: r.Outcomes[:0]}
		t.byAddress[a] = e
	}
	t.order.MoveToFront(e)
	return e.Value.(*Record)
}

// appendRecords holds the lock for one record at a time, so that answers do not wait for the whole copy.
func (t *table) appendRecords(out []Record, brief bool) []Record {
	t.mu.Lock()
	records := make([]*Record, 0, len(t.byAddress))
	for e := t.order.Front(); e != nil; e = e.Next() {
		records = append(records, e.Value.(*Record))
	}
	t.mu.Unlock()
	for _, r := range records {
		t.mu.Lock()
		c := Record{From: r.From}
		for i, o := range r.Outcomes {
			if !brief || !r.outdated(i) {
				o.Value = slices.Clone(o.Value)
				c.Outcomes = append(c.Outcomes, o)
			}
		}
		t.mu.Unlock()
		out = append(out, c)
	}
	return out
}

// IsSpare reports whether the record is full, and a newer outcome is like the one at i. The newer one then stands for both.
func (r *Record) IsSpare(i int) bool { return len(r.Outcomes) == MaxOutcomes && r.outdated(i) }

// outdated reports whether a newer outcome is like the one at i.
func (r *Record) outdated(i int) bool {
	for j := range i {
		if r.Outcomes[j].alike(&r.Outcomes[i]) {
			return true
		}
	}
	return false
}

// add makes o the newest outcome. It reuses the memory of the outcome that o repeats or evicts.
func (r *Record) add(o *Outcome) {
	i, first, count := 0, o.Last, max(o.Count, 1)
	for i < len(r.Outcomes) && !r.Outcomes[i].repeats(o) {
		i++
	}
	switch {
	case i < len(r.Outcomes) && o.End != Complete && o.Last.Sub(r.Outcomes[i].Last) > time.Hour: // a failure after a long pause restarts the count
	case i < len(r.Outcomes):
		first, count = r.Outcomes[i].First, count+r.Outcomes[i].Count
	case i < MaxOutcomes:
		r.Outcomes = slices.Grow(r.Outcomes, 1)[:i+1]
	default:
		i = r.spare()
	}
	value := append(r.Outcomes[i].Value[:0], o.Value...)
	copy(r.Outcomes[1:], r.Outcomes[:i])
	newest := &r.Outcomes[0]
	*newest = *o
	newest.Value, newest.First, newest.Count = value, first, count
}

// spare returns the index of the outcome to evict: the oldest that is like a newer one, or else the oldest. So a relay that asks for a
// hundred links does not evict its only refusal.
func (r *Record) spare() int {
	for i := len(r.Outcomes) - 1; i > 0; i-- {
		if r.outdated(i) {
			return i
		}
	}
	return len(r.Outcomes) - 1
}

// Progress tracks a running subscription: the leases sent, and how long changes have been waiting. Its methods take no lock, and do nothing
// on a nil Progress.
type Progress struct {
	from    From
	query   Query
	began   time.Time
	leases  atomic.Uint64
	waiting atomic.Int64 // since when changes have been waiting, in Unix nanoseconds; 0 if none are
	missing atomic.Int64 // when it last got DataMissing, in the same unit
}

// Subscribed adds a subscription to the log, where it appears as Running until Unsubscribed is called. The log keeps a reference to
// q.Value, not a copy.
func (l *Log) Subscribed(from From, q Query) *Progress {
	if l == nil {
		return nil
	}
	p := &Progress{from: from, query: q, began: time.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running[p] = struct{}{}
	return p
}

// Unsubscribed removes a running subscription from the log. Call Add to record how it ended.
func (l *Log) Unsubscribed(p *Progress) {
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, p)
}

// Sending records that the subscription has unsent changes. The argument is the time when these changes began to wait. If older changes are
// still waiting, Sending keeps their earlier time.
func (p *Progress) Sending(since time.Time) {
	if p != nil {
		p.waiting.CompareAndSwap(0, since.UnixNano())
	}
}

// Sent records how many leases the subscription has sent, and when it last sent the status DataMissing. Set the argument "all" to true if
// no more changes are waiting to be sent.
func (p *Progress) Sent(leases uint64, dataMissing time.Time, all bool) {
	if p == nil {
		return
	}
	p.leases.Store(leases)
	if !dataMissing.IsZero() {
		p.missing.Store(dataMissing.UnixNano())
	}
	if all {
		p.waiting.Store(0)
	}
}

func (p *Progress) outcome() Outcome {
	o := Outcome{Query: p.query, End: Running, Leases: p.leases.Load(), Count: 1, First: p.began, Last: p.began, Took: time.Since(p.began)}
	if at := p.waiting.Load(); at != 0 {
		o.Delay = time.Since(time.Unix(0, at))
	}
	if at := p.missing.Load(); at != 0 {
		o.DataMissing = time.Unix(0, at)
	}
	return o
}
