package push_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/push"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// recordings are what real Keas sent to a backup peer.
func recordings(t testing.TB) []string {
	files, err := filepath.Glob(keatest.Testdata("kea-*/ha-backup*.jsonl"))
	if err != nil || len(files) != 4 {
		t.Fatalf("recordings: %v, %v", files, err)
	}
	return files
}

// recorded are the bodies of a recording, in order, with the connection of each.
func recorded(t testing.TB, path string) (bodies []string, conns []int) {
	t.Helper()
	file, err := os.Open(path)
	errtest.Must(t, err)
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var e struct {
			Event string
			Conn  int
			Body  json.RawMessage
		}
		errtest.Must(t, json.Unmarshal(lines.Bytes(), &e))
		if e.Event == "request" && len(e.Body) > 0 && e.Body[0] == '{' {
			bodies, conns = append(bodies, string(e.Body)), append(conns, e.Conn)
		}
	}
	if lines.Err() != nil || len(bodies) == 0 {
		t.Fatal(lines.Err())
	}
	return bodies, conns
}

// naive reads bodies as simply as can be: the last word on an address counts.
func naive(t testing.TB, bodies []string) map[string]string {
	set := map[string]string{}
	for _, b := range bodies {
		var q struct {
			Arguments struct {
				Leases  []map[string]any
				Deleted []map[string]any `json:"deleted-leases"`
			}
		}
		d := json.NewDecoder(strings.NewReader(b))
		d.UseNumber()
		errtest.Must(t, d.Decode(&q))
		for _, l := range q.Arguments.Deleted {
			delete(set, l["ip-address"].(string))
		}
		for _, l := range q.Arguments.Leases {
			address := l["ip-address"].(string)
			if fmt.Sprint(l["state"]) != "0" || fmt.Sprint(l["valid-lft"]) == "0" {
				delete(set, address)
				continue
			}
			bits := any("128")
			if l["type"] == "IA_PD" {
				bits = l["prefix-len"]
			}
			expire, _ := l["expire"].(json.Number).Int64()
			valid, _ := l["valid-lft"].(json.Number).Int64()
			hops := 0
			if c, ok := l["user-context"].(map[string]any); ok {
				for _, list := range c["ISC"].(map[string]any) {
					hops = len(list.([]any))
				}
			}
			set[address] = fmt.Sprintf("/%v %v iaid %v valid %v preferred %v cltt %d subnet %v hops %d", bits, strings.ReplaceAll(l["duid"].(string), ":", ""),
				l["iaid"], valid, l["preferred-lft"], expire-valid, l["subnet-id"], hops)
		}
	}
	return set
}

func TestRecordedPushesReplay(t *testing.T) {
	for _, path := range recordings(t) {
		t.Run(path, func(t *testing.T) {
			bodies, conns := recorded(t, path)
			r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
			clients := map[int]*http.Client{}
			for i, b := range bodies {
				c := clients[conns[i]]
				if c == nil {
					c = &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}}
					clients[conns[i]] = c
					defer c.CloseIdleConnections()
				}
				reply, err := keatest.Post(t.Context(), c, r.URL, b, nil)
				if err != nil || reply.Status != http.StatusOK || reply.Result != 0 || len(reply.Failed) != 0 || !strings.HasPrefix(reply.Raw, "[") {
					t.Fatalf("request %d: %+v, %v", i, reply, err)
				}
			}
			if diff := cmp.Diff(naive(t, bodies), r.Sink.Set()); diff != "" {
				t.Errorf("(-independent reader +cluster):\n%s", diff)
			}
			if got := r.Server.Totals(); got.Requests != uint64(len(bodies)) || got.Refused+got.Unread+got.Degraded != 0 {
				t.Errorf("%+v", got)
			}
		})
	}
}

// TestRecordedPushesInOneList replays all leases of a recording at once, as one request in a list.
func TestRecordedPushesInOneList(t *testing.T) {
	bodies, _ := recorded(t, keatest.Testdata("kea-2.2/ha-backup.jsonl"))
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	for _, b := range bodies {
		if reply := r.Post(" [" + b + "] "); reply.Result != 0 {
			t.Fatal(reply)
		}
	}
	if diff := cmp.Diff(naive(t, bodies), r.Sink.Set()); diff != "" {
		t.Errorf("(-independent reader +cluster):\n%s", diff)
	}
}

func TestEndsOfPushes(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil), keatest.SomeLease(1, nil), keatest.SomeLease(2, nil), keatest.SomeLease(3, nil), keatest.SomeLease(4, nil)}, nil))
	r.Post(keatest.Bulk([]map[string]any{
		keatest.SomeLease(1, map[string]any{"state": 1, "duid": "00:00:00"}), // declined: whoever has it
		keatest.SomeLease(2, map[string]any{"state": 3, "valid-lft": 0, "expire": keatest.RecordedNow().Unix()}),
		keatest.SomeLease(3, map[string]any{"state": 4}),
	}, []map[string]any{keatest.SomeLease(0, nil)}))
	var got []string
	for _, e := range r.Sink.Seen().Ends {
		got = append(got, fmt.Sprintf("%v %v duid %x age %d", keatest.PrefixOf(e.GetAddress(), e.GetPrefixLength()), e.GetReason(), e.GetDuid(), e.GetAgeMs()))
	}
	want := []string{
		"2001:db8::1/128 REASON_RELEASED duid 000300010000 age 0",
		"2001:db8::2/128 REASON_DECLINED duid  age 0",
		"2001:db8::3/128 REASON_RELEASED duid 000300010002 age 0",
		"2001:db8::4/128 REASON_DELETED duid  age 0",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if len(r.Sink.Seen().Leases) != 1 || r.Sink.Seen().Leases[netip.MustParsePrefix("2001:db8::5/128")].Lease == nil {
		t.Errorf("%v", r.Sink.Seen().Leases)
	}
}

// TestBadLeaseCostsOnlyItself: it is named and counted, and the good ones are taken.
func TestBadLeaseCostsOnlyItself(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	reply := r.Post(keatest.Bulk(
		[]map[string]any{keatest.SomeLease(0, nil), keatest.SomeLease(1, map[string]any{"duid": "xyz"}), keatest.SomeLease(2, nil), {"ip-address": strings.Repeat("9", 200)}},
		[]map[string]any{keatest.SomeLease(3, map[string]any{"iaid": -1})}))
	if reply.Status != http.StatusOK || reply.Result != 0 || len(reply.Failed) != 3 {
		t.Fatalf("%+v", reply)
	}
	want := map[string]any{"type": "IA_NA", "ip-address": "2001:db8::2", "subnet-id": 1.0, "result": 1.0,
		"error-message": `lease6-bulk-apply, leases[1]: field duid: not a DUID of 1 to 130 octets in hex: "xyz"`}
	if diff := cmp.Diff(want, reply.Failed[0]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if len(reply.Raw) > 2000 {
		t.Errorf("the answer has %d octets", len(reply.Raw))
	}
	if len(r.Sink.Seen().Leases) != 2 || r.Server.Condition().Refused != 3 {
		t.Errorf("%d leases, %d refused", len(r.Sink.Seen().Leases), r.Server.Condition().Refused)
	}
}

// TestPushesAreHeldWhileTheClusterIsAway: no answer before the receipt, and none is an error.
func TestPushesAreHeldWhileTheClusterIsAway(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	r.Sink.ComesBack(false)
	replies := make(chan keatest.PushReply)
	const n = 8
	for i := range n {
		r.Group.Go(func() {
			reply, err := keatest.Post(r.Ctx, r.Client, r.URL, keatest.Bulk([]map[string]any{keatest.SomeLease(i, nil)}, nil), nil)
			if err != nil {
				t.Error(err)
			}
			replies <- reply
		})
	}
	errtest.Must(t, r.Sink.Has(r.Ctx, func() bool { return len(r.Sink.Seen().Leases) == n }))
	select {
	case reply := <-replies:
		t.Fatalf("answered before the cluster had it: %+v", reply)
	default:
	}
	r.Sink.ComesBack(true)
	for range n {
		if reply := <-replies; reply.Result != 0 {
			t.Errorf("%+v", reply)
		}
	}
}

// TestRequestsThatWaitOutliveTheEpoch: they are stated again in the next run, and answered by its receipt.
func TestRequestsThatWaitOutliveTheEpoch(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	r.Sink.ComesBack(false)
	replies := make(chan keatest.PushReply)
	r.Group.Go(func() {
		reply, err := keatest.Post(r.Ctx, r.Client, r.URL, keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil), keatest.SomeLease(1, nil)}, nil), nil)
		if err != nil {
			t.Error(err)
		}
		replies <- reply
	})
	errtest.Must(t, r.Sink.Has(r.Ctx, func() bool { return len(r.Sink.Seen().Leases) == 2 }))
	r.Stop()
	r.Sink.Loses()
	r.Run()
	errtest.Must(t, r.Sink.Has(r.Ctx, func() bool { return len(r.Sink.Seen().Leases) == 2 }))
	r.Sink.ComesBack(true)
	if reply := <-replies; reply.Result != 0 {
		t.Errorf("%+v", reply)
	}
}

// TestEarlyAnswers leave while the cluster is away, until so much is kept for it that Kea has to wait.
func TestEarlyAnswers(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{Leases: filepath.Join(t.TempDir(), "absent"), PushEarly: true}, keatest.RecordedNow))
	r.Sink.ComesBack(false)
	for i := range 20 {
		if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(i, nil)}, nil)); reply.Result != 0 {
			t.Fatal(reply)
		}
	}
	errtest.Must(t, r.Sink.Has(r.Ctx, func() bool { return len(r.Sink.Seen().Leases) == 20 }))
	var many []map[string]any
	for i := range 4000 {
		many = append(many, keatest.SomeLease(i, nil))
	}
	for range push.MaxEarlyRows / len(many) {
		if reply := r.Post(keatest.Bulk(many, nil)); reply.Result != 0 {
			t.Fatal(reply)
		}
	}
	// The next one has its time for itself.
	errtest.Must(t, r.Sink.Has(r.Ctx, func() bool { return int(r.Sink.Changes.Load()) == 20+push.MaxEarlyRows/len(many)*len(many) }))
	replied := make(chan keatest.PushReply)
	r.Group.Go(func() {
		reply, err := keatest.Post(r.Ctx, r.Client, r.URL, keatest.Bulk(many, nil), nil)
		if err != nil {
			t.Error(err)
		}
		replied <- reply
	})
	errtest.Must(t, r.Sink.Has(r.Ctx, func() bool { return keatest.Receiver(r.Server).Rows() > push.MaxEarlyRows }))
	select {
	case reply := <-replied:
		t.Errorf("answered: %+v", reply)
	default:
	}
	r.Sink.ComesBack(true)
	if reply := <-replied; reply.Result != 0 {
		t.Error(reply)
	}
}
