package push_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/push"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestWhatElseAPeerMayAsk(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	for _, tc := range []struct {
		body   string
		status int
		result int
		has    string // in the answer
	}{
		{`{"command":"list-commands","service":["dhcp6"]}`, 200, 0, `"lease6-bulk-apply"`},
		{`[{"command":"version-get"}]`, 200, 0, `"extended"`},
		{`{"command":"build-report"}`, 200, 0, `"text"`},
		{`{"command":"status-get"}`, 200, 0, `"uptime"`},
		{`{"command":"ha-heartbeat","service":["dhcp6"]}`, 200, 1, `backup`},
		{`{"command":"dhcp-disable","arguments":{"origin":2000,"max-period":60},"service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"dhcp-enable","arguments":{"origin":2000},"service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"ha-sync","arguments":{"server-name":"leasehold","max-period":60},"service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"ha-sync-complete-notify","service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"ha-maintenance-start"}`, 200, 2, "not supported"},
		{`{"command":"ha-maintenance-notify","arguments":{"cancel":false},"service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"ha-maintenance-cancel"}`, 200, 2, "not supported"},
		{`{"command":"ha-reset","service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"ha-scopes","arguments":{"scopes":["a"]}}`, 200, 2, "not supported"},
		{`{"command":"ha-continue"}`, 200, 2, "not supported"},
		{`{"command":"lease6-get-page","arguments":{"from":"start","limit":100},"service":["dhcp6"]}`, 200, 2, "not supported"},
		{`{"command":"lease6-get-all"}`, 200, 2, "not supported"},
		{`{"command":"lease6-wipe","arguments":{"subnet-id":1}}`, 200, 2, "not supported"},
		{`{"command":"config-get"}`, 200, 2, "not supported"},
		{`{"command":"` + strings.Repeat("x", 500) + `"}`, 200, 2, "not supported"},
		{`{"command":"lease6-bulk-apply"}`, 200, 1, "no arguments"},
		{`{"command":"lease6-bulk-apply","arguments":{}}`, 200, 0, "0 IPv6 leases"},
		{`{"command":"lease6-bulk-apply","arguments":[]}`, 200, 1, "lease6-bulk-apply"},
		{`{"command":"lease6-bulk-apply","arguments":{"leases":{}}}`, 200, 1, "leases"},
		{`{"command":"lease6-bulk-apply","arguments":{"leases":[7,null,"x",[]]}}`, 200, 0, "leases[3]"},
		{`{"command":"lease6-add","arguments":{"ip-address":"2001:db8::1","duid":"01:02:03","iaid":7,"valid-lft":100,"preferred-lft":50}}`, 200, 0, "added"},
		{`{"command":"lease6-update","arguments":{"ip-address":"2001:db8::1","duid":"01:02:03","iaid":8,"valid-lft":100,"preferred-lft":50}}`, 200, 0, "updated"},
		{`{"command":"lease6-add","arguments":{"duid":"01:02:03","iaid":7,"valid-lft":100,"preferred-lft":50}}`, 200, 1, "ip-address"},
		{`{"command":"lease6-del","arguments":{"ip-address":"2001:db8::1"}}`, 200, 0, "deleted"},
		{`{"command":"lease6-del","arguments":{"ip-address":"2001:db8::","type":"IA_PD"}}`, 200, 1, "prefix-len"},
		{`{"command":"lease6-del","arguments":7}`, 200, 1, "not a lease"},
		{`{}`, 400, 1, "has no command"},
		{`[]`, 400, 1, "list of 0"},
		{`[{"command":"a"},{"command":"b"}]`, 400, 1, "list of 2"},
		{`{"command":7}`, 400, 1, "JSON"},
		{``, 400, 1, "JSON"},
		{`nonsense`, 400, 1, "JSON"},
		{strings.Repeat("[", 100000), 400, 1, "JSON"},
	} {
		reply := r.Post(tc.body)
		if reply.Status != tc.status || reply.Result != tc.result || !strings.Contains(reply.Raw, tc.has) || len(reply.Raw) > 1000 {
			t.Errorf("%.100s: status %d, result %d, %.1000s", tc.body, reply.Status, reply.Result, reply.Raw)
		}
	}
	if len(r.Sink.Seen().Leases) != 0 || len(r.Sink.Seen().Ends) != 1 {
		t.Errorf("leases %v, ends %v", r.Sink.Seen().Leases, r.Sink.Seen().Ends)
	}
	if got := r.Server.Totals().Unread; got != 7 {
		t.Errorf("%d requests unread", got)
	}
}

func TestOnlyPostIsAnswered(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodOptions, "BREW"} {
		q, err := http.NewRequestWithContext(t.Context(), method, r.URL, nil)
		errtest.Must(t, err)
		response, err := r.Client.Do(q)
		errtest.Must(t, err)
		response.Body.Close()
		if response.StatusCode != http.StatusMethodNotAllowed || response.Header.Get("Allow") != http.MethodPost {
			t.Errorf("%s: %s", method, response.Status)
		}
	}
}

func TestTooLargeARequest(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	if reply := r.Post(strings.Repeat(" ", push.MaxBody) + keatest.Bulk(nil, nil)); reply.Status != http.StatusRequestEntityTooLarge {
		t.Errorf("%+v", reply)
	}
	if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil)); reply.Result != 0 || len(r.Sink.Seen().Leases) != 1 {
		t.Errorf("after it: %+v", reply)
	}
}

func TestBasicAuthentication(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{PushUser: "kea", PushPassword: "secret"}, keatest.RecordedNow))
	for _, tc := range []struct {
		user, password string
		want           int
	}{{"kea", "secret", 200}, {"kea", "Secret", 401}, {"kea", "", 401}, {"", "secret", 401}, {"keas", "ecret", 401}, {"", "", 401}} {
		reply, err := keatest.Post(t.Context(), r.Client, r.URL, keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil), func(q *http.Request) {
			if tc.user+tc.password != "" {
				q.SetBasicAuth(tc.user, tc.password)
			}
		})
		if err != nil || reply.Status != tc.want || (reply.Status == 401) != (reply.Result == 401) {
			t.Errorf("%s %s: %+v, %v", tc.user, tc.password, reply, err)
		}
	}
	if got := r.Server.Totals().Pushed; got != 1 {
		t.Errorf("%d leases were taken", got)
	}
}

// TestOneWritePerAnswer: header and body in two segments would cost Kea 40 ms each (Nagle and delayed acknowledgements).
func TestOneWritePerAnswer(t *testing.T) {
	l := &countingListener{Listener: keatest.Listen(t), writes: make(chan int, 100)}
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{Push: l}, keatest.RecordedNow))
	for i := range 3 {
		reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(i, nil), keatest.SomeLease(i+10, map[string]any{"duid": 7})}, nil))
		if reply.Result != 0 || len(l.writes) != 1 {
			t.Fatalf("%+v in %d writes", reply, len(l.writes))
		}
		if n := <-l.writes; n < len(reply.Raw) {
			t.Errorf("a write of %d octets", n)
		}
	}
}

type countingListener struct {
	net.Listener
	writes chan int
}

type countingConn struct {
	net.Conn
	writes chan int
}

func (l *countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &countingConn{c, l.writes}, nil
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.writes <- len(b)
	return c.Conn.Write(b)
}

// TestBreaker: after a push that was not acknowledged in time others are not held for long, nothing is lost, and the first
// acknowledgement ends it. Kea's 10 s pass in a bubble.
func TestBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := kea.NewServer(keatest.IdleConfig(false, false))
		errtest.Must(t, err)
		sink := keatest.NewClusterSink(time.Now)
		sink.ComesBack(false)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		run := keatest.Sender(s).NewRun(ctx, sink)
		go func() { done <- run.Loop(ctx) }()
		lease := func(i int) []record.Row {
			r := keatest.LeaseRow(byte(i), time.Now().Unix())
			r.IAID = uint32(i)
			return []record.Row{r}
		}
		for _, tc := range []struct{ most time.Duration }{{push.AckTimeout}, {push.StalledAckTimeout}, {push.StalledAckTimeout}} {
			began := time.Now()
			if why := keatest.Receiver(s).Submit(ctx.Done(), lease(1), 100, began, 1); why == nil || time.Since(began) != tc.most || tc.most >= 10*time.Second {
				t.Errorf("%q after %v, want an error after %v", why, time.Since(began), tc.most)
			}
		}
		go func() {
			<-time.After(time.Millisecond)
			sink.ComesBack(true)
		}()
		if why := keatest.Receiver(s).Submit(ctx.Done(), lease(2), 100, time.Now(), 1); why != nil {
			t.Error(why)
		}
		synctest.Wait()
		if keatest.Receiver(s).Stalled() {
			t.Error("the breaker is open after an acknowledgement")
		}
		if n := keatest.Receiver(s).Rows(); n != 0 {
			t.Errorf("%d rows are not let go of", n)
		}
		if got := s.Totals().Late; got != 3 {
			t.Errorf("%d requests were late", got)
		}
		cancel()
		<-done
	})
}

// TestWhatThereIsNoRoomForIsMadeGood: a push that cannot be kept is refused at once, and a full statement asked for when the cluster
// is back.
func TestWhatThereIsNoRoomForIsMadeGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := kea.NewServer(keatest.IdleConfig(false, true))
		errtest.Must(t, err)
		sink := keatest.NewClusterSink(time.Now)
		sink.ComesBack(false)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		run := keatest.Sender(s).NewRun(ctx, sink)
		go func() { done <- run.Loop(ctx) }()
		many := make([]record.Row, push.MaxRows)
		for i := range many {
			many[i] = keatest.LeaseRow('a', time.Now().Unix())
		}
		first := make(chan error)
		go func() { first <- keatest.Receiver(s).Submit(ctx.Done(), many, 100, time.Now(), 1) }()
		synctest.Wait()
		began := time.Now()
		if why := keatest.Receiver(s).Submit(ctx.Done(), many[:1], 100, began, 2); why == nil || time.Since(began) != 0 {
			t.Errorf("%q after %v", why, time.Since(began))
		}
		synctest.Wait()
		if len(run.Lister.Requests) != 0 {
			t.Error("a statement is asked for while the cluster is away")
		}
		sink.ComesBack(true)
		if why := <-first; why != nil {
			t.Error(why)
		}
		<-run.Lister.Requests
		cancel()
		<-done
	})
}

// TestOneWrongTimeEndsNoOtherLease: a lease of the year 2100 costs only itself.
func TestOneWrongTimeEndsNoOtherLease(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	r.Sink.Clock = keatest.RecordedNow
	for i, members := range []map[string]any{nil, {"expire": 4102444800}, {"expire": int64(1) << 62}, nil} {
		if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(i, members)}, nil)); reply.Result != 0 {
			t.Fatal(reply)
		}
	}
	for _, i := range []int{0, 3} {
		if r.Sink.Seen().Leases[netip.MustParsePrefix(fmt.Sprintf("2001:db8::%x/128", i+1))].Lease == nil {
			t.Errorf("lease %d is gone: %v", i, r.Sink.Seen().Ends)
		}
	}
}

// TestAgesAreCorrectedBySkew: Kea's clock is an hour ahead. The first push alone is not believed.
func TestAgesAreCorrectedBySkew(t *testing.T) {
	now := time.Now()
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, func() time.Time { return now }))
	r.Sink.Clock = func() time.Time { return now }
	for i := range 2 {
		r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(i, map[string]any{"expire": now.Add(time.Hour).Unix() + 7200})}, nil))
	}
	l := r.Sink.Seen().Leases[netip.MustParsePrefix("2001:db8::2/128")].Lease
	if age := time.Duration(l.GetAgeMs()) * time.Millisecond; l == nil || age.Abs() > time.Second {
		t.Errorf("age %v", age)
	}
	if c := r.Server.Condition(); !c.Measured || (c.Skew-time.Hour).Abs() > time.Second || len(r.Sink.Seen().Leases) != 2 {
		t.Errorf("%+v, %d leases", c, len(r.Sink.Seen().Leases))
	}
}
