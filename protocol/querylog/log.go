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

// The bounds of a Log. At a bound, what was written longest ago is forgotten.
const (
	MaxRequestors = 4096 // source addresses that the policy allows
	MaxStrangers  = 256  // other source addresses; and as many again that have sent trials
	MaxOutcomes   = 16   // of one source address
)

// From says who asked.
type From struct {
	Address  netip.Addr
	Names    []string // in the certificate that it showed
	Stranger bool     // whether the policy does not allow it
}

// Record is what a Log has of one requestor. One address can have several.
type Record struct {
	From
	Outcomes []Outcome // the newest first
}

// Log is one node's memory of queries. Any number of goroutines may use it. A nil Log remembers nothing.
type Log struct {
	since                         time.Time
	requestors, strangers, trials table
	answers, failures             atomic.Uint64 // see Totals

	mu      sync.Mutex
	running map[*Progress]struct{} // as many as the server allows subscriptions
}

// New makes an empty Log.
func New() *Log {
	return &Log{
		since: time.Now(), running: map[*Progress]struct{}{},
		requestors: table{limit: MaxRequestors}, strangers: table{limit: MaxStrangers}, trials: table{limit: MaxStrangers},
	}
}

// Since returns when the Log began to remember.
func (l *Log) Since() time.Time { return l.since }

// Totals returns how many queries have got their whole answer, and how many were refused or cut off. Strangers, trials and the ends of
// subscriptions do not count.
func (l *Log) Totals() (answers, failures uint64) { return l.answers.Load(), l.failures.Load() }

// Add remembers an outcome, and keeps nothing that o points to. Datagrams of strangers never wait: in a flood some are left out.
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
		from.Names = r.Names // a failed handshake has none
	}
	r.From = from
	r.add(o)
	t.mu.Unlock()
}

// Records returns a copy of all that is remembered. If brief is set, it has only the newest of the outcomes that differ in nothing but
// what was asked for.
func (l *Log) Records(brief bool) (out []Record) {
	for _, t := range []*table{&l.requestors, &l.strangers, &l.trials} {
		out = t.appendRecords(out, brief)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range l.running {
		out = append(out, Record{From: p.from, Outcomes: []Outcome{p.outcome()}})
	}
	return out
}

// table has the records of the addresses that asked last.
type table struct {
	limit int

	mu        sync.Mutex
	byAddress map[netip.Addr]*list.Element
	order     list.List // of *Record, the newest first
}

// record returns the record of an address. In a full table a new address gets the memory of the oldest. mu is held.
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
		*r = Record{From: From{Address: a}, Outcomes: r.Outcomes[:0]}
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

// outdated reports whether a newer outcome is like the one at i.
func (r *Record) outdated(i int) bool {
	for j := range i {
		if r.Outcomes[j].alike(&r.Outcomes[i]) {
			return true
		}
	}
	return false
}

// add puts o in front, in the memory of the outcome that it repeats or displaces.
func (r *Record) add(o *Outcome) {
	i, first, count := 0, o.Last, max(o.Count, 1)
	for i < len(r.Outcomes) && !r.Outcomes[i].repeats(o) {
		i++
	}
	switch {
	case i < len(r.Outcomes) && o.End != Complete && o.Last.Sub(r.Outcomes[i].Last) > time.Hour: // a failure long after the last one begins a new run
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

// spare returns the outcome that is missed least: the oldest that is like a newer one, or else the oldest. So a relay that asks for a
// hundred links does not displace its one refusal.
func (r *Record) spare() int {
	for i := len(r.Outcomes) - 1; i > 0; i-- {
		if r.outdated(i) {
			return i
		}
	}
	return len(r.Outcomes) - 1
}

// Progress is how far a running subscription has come. Its methods take no lock, and do nothing on a nil Progress.
type Progress struct {
	from    From
	query   Query
	began   time.Time
	leases  atomic.Uint64
	waiting atomic.Int64 // since when changes wait, in Unix nanoseconds; 0: none do
	missing atomic.Int64 // when it last got DataMissing, in the same unit
}

// Subscribed remembers a subscription as Running, until Unsubscribed. It keeps q.Value.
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

// Unsubscribed forgets a running subscription. Its end is for Add.
func (l *Log) Unsubscribed(p *Progress) {
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, p)
}

// Sending records that the subscription has changes to send since the given time, unless it has had some for longer.
func (p *Progress) Sending(since time.Time) {
	if p != nil {
		p.waiting.CompareAndSwap(0, since.UnixNano())
	}
}

// Sent records how many leases the subscription has sent, and when it last got DataMissing. all says that no change was left over.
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
