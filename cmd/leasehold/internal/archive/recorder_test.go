package archive

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	t0 = 1_700_000_000_000 // the time of a recorder's first message

	begins, moves, ends = adminv1.LeaseEvent_BEGIN, adminv1.LeaseEvent_MOVE, adminv1.LeaseEvent_END
)

// recorder writes messages to a real file, as a node would send them. The source "kea" has the pool 192.0.2.0/25.
type recorder struct {
	*writer
	t       testing.TB
	now     int64
	proving map[string]uint32 // the IP versions of the sources whose agents run
	seeing  map[string]uint32 // the same for sources whose leases are proven one by one; nil: the cluster is too old for that
}

func newRecorder(t testing.TB) *recorder {
	w, err := openWriter(filepath.Join(t.TempDir(), "a ?#%41.db"))
	errtest.Must(t, err)
	r := &recorder{w, t, t0, map[string]uint32{"kea": 4, "kea6": 6}, nil}
	t.Cleanup(func() { errtest.Must(t, r.db.Close()) })
	r.sendState()
	errtest.Must(t, w.write(&adminv1.FollowResponse{Pools: &adminv1.Pools{TimeMs: t0, Bounds: [][]byte{{192, 0, 2, 0}, {192, 0, 2, 127}}}}))
	return r
}

func (r *recorder) restart() {
	errtest.Must(r.t, r.db.Close())
	w, err := openWriter(r.path)
	errtest.Must(r.t, err)
	r.writer = w
}

// event is about a lease of 100 s. The client's name is its MAC address and its port.
func (r *recorder) event(kind adminv1.LeaseEvent_Kind, address, client string) *adminv1.LeaseEvent {
	l := &adminv1.EventLease{Address: address, Source: "kea", Mac: []byte(client), Port: []byte(client)}
	if strings.Contains(address, ":") {
		l.Source = "kea6"
	}
	return &adminv1.LeaseEvent{Kind: kind, Lease: l, TimeMs: r.now, LastTransactionMs: r.now, ExpiresMs: r.now + 100_000}
}

func (r *recorder) send(events ...*adminv1.LeaseEvent) {
	for _, e := range events {
		e.TimeMs = r.now
	}
	errtest.Must(r.t, r.write(&adminv1.FollowResponse{Events: events, TimeMs: r.now, Position: fmt.Sprint(r.now)}))
}

func (r *recorder) sendState(leases ...*adminv1.LeaseEvent) {
	for _, e := range leases {
		e.Kind = adminv1.LeaseEvent_PRESENT
	}
	r.send(slices.Concat([]*adminv1.LeaseEvent{{Kind: adminv1.LeaseEvent_GAP}}, leases, []*adminv1.LeaseEvent{{Kind: adminv1.LeaseEvent_GAP_END}})...)
}

// runTo sends the proofs of each second, up to a second after t0.
func (r *recorder) runTo(second int64) {
	for r.now < t0+second*1000 {
		r.now += 1000
		var proofs []*adminv1.LeaseEvent
		for _, name := range []string{"kea", "kea6", "other"} {
			p := &adminv1.SourceProof{Source: name, IpVersion: cmp.Or(r.proving[name], r.seeing[name])}
			if r.proving[name] != 0 {
				p.CompleteMs = r.now
			}
			if r.seeing[name] != 0 {
				p.SeenMs = r.now
			}
			if p.GetIpVersion() != 0 {
				proofs = append(proofs, &adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_PROOF, Proof: p})
			}
		}
		r.send(proofs...)
	}
}

func (r *recorder) at(second int64, kind adminv1.LeaseEvent_Kind, address, client string) *adminv1.LeaseEvent {
	r.runTo(second)
	e := r.event(kind, address, client)
	r.send(e)
	return e
}

func (r *recorder) open() *File {
	f, err := Open(r.path)
	errtest.Must(r.t, err)
	r.t.Cleanup(func() { errtest.Must(r.t, f.Close()) })
	f.now = func() time.Time { return time.UnixMilli(r.now) }
	return f
}

// brief is the verdict, the ports of the holders, a question mark if it is uncertain, and an asterisk if a gap is bridged.
func brief(a Answer, err error) string {
	if err != nil {
		return err.Error()
	}
	words := []string{a.Verdict}
	for _, h := range a.Holders {
		words = append(words, h.Port)
	}
	if a.Uncertain {
		words = append(words, "?")
	}
	if len(a.Bridged) > 0 {
		words = append(words, "*")
	}
	return strings.Join(words, " ")
}

// answers has the brief answers for some seconds after t0.
type answers map[int64]string

func (r *recorder) want(address string, want answers) {
	r.t.Helper()
	f := r.open()
	for second, want := range want {
		at := time.UnixMilli(t0 + second*1000)
		if a, err := f.Address(r.t.Context(), prefixOf(address), at, at); brief(a, err) != want {
			r.t.Errorf("%s at %d: %s, want %s: %v", address, second, brief(a, err), want, a.Gaps)
		}
	}
}
