package merge_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// modelKea is a Kea: what it has, what it wrote into its file, and the pushes that are on their way.
type modelKea struct {
	now    time.Time
	leases map[netip.Addr]record.Row
	ranOut map[netip.Addr]int64 // the last transaction of what Kea has expired: the cluster ends that by itself
	file   []record.Row
	sent   [][]record.Row // by connection: what is on its way, in order
	all    bool           // everything is pushed: no operator and no timer does anything
}

func (k *modelKea) second() int64 { return k.now.Unix() }

// write changes the lease of an address; pushed tells whether a connection carries it.
func (k *modelKea) write(r record.Row, conn int) {
	delete(k.ranOut, r.Prefix.Addr())
	if r.Leased() {
		k.leases[r.Prefix.Addr()] = r
	} else {
		delete(k.leases, r.Prefix.Addr())
	}
	if r.State == record.StateReclaimed {
		k.ranOut[r.Prefix.Addr()] = r.Transaction()
	}
	k.file = append(k.file, r)
	if conn >= 0 {
		k.sent[conn] = append(k.sent[conn], r)
	}
}

// act lets clients, operators and timers do something.
func (k *modelKea) act(t *rapid.T) {
	a := netip.MustParseAddr(fmt.Sprintf("2001:db8::%d", rapid.IntRange(1, 3).Draw(t, "address")))
	conn := rapid.IntRange(0, len(k.sent)-1).Draw(t, "connection")
	old, had := k.leases[a]
	fresh := record.Row{Prefix: netip.PrefixFrom(a, 128), Kind: binding.NA, DUID: []byte{0, 3, byte(rapid.IntRange(1, 2).Draw(t, "client"))}, IAID: 7, Valid: 7200,
		Preferred: 3600, Expire: k.second() + 7200, Subnet: []byte("1")}
	if had {
		fresh.DUID = old.DUID
	}
	end := old
	acts := []string{"assign", "assign", "release", "decline", "expire", "delete", "add"}
	if k.all {
		acts = acts[:4]
	}
	switch what := rapid.SampledFrom(acts).Draw(t, "what"); {
	case what == "assign":
		k.write(fresh, conn)
	case what == "add":
		fresh.IAID = 8
		k.write(fresh, -1)
	case !had:
	case what == "release":
		end.State = record.StateReleased
		k.write(end, conn)
	case what == "decline":
		end.State, end.DUID, end.Expire = record.StateDeclined, nil, fresh.Expire
		k.write(end, conn)
	case what == "expire":
		end.State = record.StateReclaimed
		k.write(end, -1)
	case what == "delete":
		end.Valid, end.Expire = 0, end.Transaction()
		k.write(end, -1)
	}
}

// snapshot is what Kea says now.
func (k *modelKea) snapshot() (rows []record.Row) {
	for _, a := range slices.SortedFunc(maps.Keys(k.leases), netip.Addr.Compare) {
		rows = append(rows, k.leases[a])
	}
	return rows
}

// modelRun is a server that is led by hand, beside the Kea.
type modelRun struct {
	t        *rapid.T
	kea      *modelKea
	server   *kea.Server
	run      *sender.Run
	asker    *pages.Asker
	sink     *keatest.ClusterSink
	followed bool            // the lease file is
	asking   bool            // Kea can be asked
	told     int             // lines of the file that were read
	page     *input.Snapshot // asked for, and not taken
	question *input.Answer
}

func newModelRun(t *rapid.T, conns int, followed, asking bool) *modelRun {
	m := &modelRun{t: t, kea: &modelKea{now: time.Unix(keatest.SomeCLTT, 0), leases: map[netip.Addr]record.Row{}, ranOut: map[netip.Addr]int64{}, sent: make([][]record.Row, conns)}}
	now := func() time.Time { return m.kea.now }
	m.sink = keatest.NewClusterSink(now)
	config := keatest.IdleConfig(followed, asking)
	config = keatest.WithClock(config, now)
	var err error
	if m.server, err = kea.NewServer(config); err != nil {
		t.Fatal(err)
	}
	m.run, m.asker, m.followed, m.asking = keatest.Sender(m.server).NewRun(t.Context(), m.sink), keatest.Sender(m.server).Asker.(*pages.Asker), followed, asking
	return m
}

func (m *modelRun) must(err error) {
	errtest.Must(m.t, err)
}

// step does one thing.
func (m *modelRun) step() {
	k := m.kea
	k.now = k.now.Add(time.Microsecond)
	switch what := rapid.SampledFrom([]string{"act", "act", "act", "time", "push", "push", "push", "file", "file", "page", "ask"}).Draw(m.t, "step"); what {
	case "act":
		k.act(m.t)
	case "time":
		k.now = k.now.Add(time.Duration(rapid.SampledFrom([]int{300, 900, 2000, 9000}).Draw(m.t, "ms")) * time.Millisecond)
	case "push":
		m.push(rapid.IntRange(0, len(k.sent)-1).Draw(m.t, "arrives"))
	case "file":
		m.events(rapid.IntRange(1, 3).Draw(m.t, "lines"))
	case "page":
		if !k.all {
			m.pageStep()
		}
	case "ask":
		m.askStep()
	}
}

func (m *modelRun) push(conn int) {
	k := m.kea
	if len(k.sent[conn]) == 0 {
		return
	}
	h := k.sent[conn][0]
	k.sent[conn] = k.sent[conn][1:]
	keatest.Receiver(m.server).Put([]record.Row{h}, 0, k.now, uint64(conn+1))
	m.must(m.run.SendPushes(m.t.Context()))
	m.run.ReleasePushes()
}

func (m *modelRun) events(n int) {
	if !m.followed || m.told == len(m.kea.file) {
		return
	}
	rows := slices.Clone(m.kea.file[m.told:min(m.told+n, len(m.kea.file))])
	m.told += len(rows)
	m.must(m.run.Handle(m.t.Context(), merge.Journal, input.Changes{Rows: rows}))
}

// pageStep begins a statement of pages and asks for it, or takes what was said.
func (m *modelRun) pageStep() {
	if !m.asking {
		return
	}
	if m.page == nil {
		m.must(m.run.Handle(m.t.Context(), merge.Lister, &input.Begin{}))
		m.page = &input.Snapshot{Rows: m.kea.snapshot(), Asked: m.kea.now}
		return
	}
	m.must(m.run.Handle(m.t.Context(), merge.Lister, *m.page))
	m.must(m.run.Handle(m.t.Context(), merge.Lister, input.End{}))
	m.page = nil
}

// askStep asks for the first lease that nobody can tell, or takes the answer.
func (m *modelRun) askStep() {
	if !m.asking {
		return
	}
	if m.question != nil {
		m.must(m.run.Handle(m.t.Context(), merge.Nobody, *m.question))
		m.question = nil
		return
	}
	if waiting := m.asker.Waiting(); len(waiting) > 0 {
		q := waiting[0]
		m.asker.Remove(1)
		m.question = &input.Answer{Question: q.Question, Asked: m.kea.now}
		if r, ok := m.kea.leases[q.Prefix.Addr()]; ok {
			m.question.Row = &r
		}
	}
}

// settle lets everything arrive that is on its way.
func (m *modelRun) settle() {
	for m.page != nil || m.question != nil || slices.ContainsFunc(m.kea.sent, func(s []record.Row) bool { return len(s) > 0 }) || len(m.asker.Waiting()) > 0 ||
		(m.followed && m.told < len(m.kea.file)) {
		m.kea.now = m.kea.now.Add(time.Microsecond)
		switch rapid.IntRange(0, 3).Draw(m.t, "arrival") {
		case 0:
			m.push(rapid.IntRange(0, len(m.kea.sent)-1).Draw(m.t, "arrives"))
		case 1:
			m.events(2)
		case 2:
			if m.page != nil {
				m.pageStep()
			}
		case 3:
			m.askStep()
		}
	}
}

// compare holds the cluster against Kea.
func (m *modelRun) compare() {
	text := func(duid []byte, iaid, stamp uint32) string { return fmt.Sprintf("%x %d at %d", duid, iaid, stamp) }
	want, got := map[netip.Addr]string{}, map[netip.Addr]string{}
	for a, r := range m.kea.leases {
		want[a] = text(r.DUID, r.IAID, uint32(r.Transaction()))
	}
	for p, l := range m.sink.Seen().Leases {
		if last, ok := m.kea.ranOut[p.Addr()]; !ok || int64(l.GetStamp()) > last {
			got[p.Addr()] = text(l.GetDuid(), l.GetIaid(), l.GetStamp())
		}
	}
	if !maps.Equal(want, got) {
		m.t.Fatalf("Kea has %v, the cluster %v", want, got)
	}
}

// TestWhateverOrderTheFinalStateIsKeas lets pushes on several connections, lines of the file, pages and answers arrive in any order
// that may happen. With the file the end is Kea's without further ado; with pages after one more statement, because Kea does not push
// everything. Where it does, the answers to what nobody can tell are enough.
func TestWhateverOrderTheFinalStateIsKeas(t *testing.T) {
	slowtest.Skip(t)
	for _, tc := range []struct {
		name             string
		conns            int
		followed, asking bool
		all              bool
	}{
		{"file", 3, true, false, false}, {"file and pages", 3, true, true, false}, {"pages", 3, false, true, false},
		{"pushes and answers", 3, false, true, true}, {"pushes on one connection", 1, false, false, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				m := newModelRun(t, tc.conns, tc.followed, tc.asking)
				m.kea.all = tc.all
				for range rapid.IntRange(1, 60).Draw(t, "steps") {
					m.step()
				}
				m.settle()
				if !tc.followed && !tc.all {
					for range 2 {
						m.kea.now = m.kea.now.Add(time.Microsecond)
						m.pageStep()
					}
					m.settle()
				}
				m.compare()
			})
		})
	}
}
