package kea

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// The recordings of kea-dhcp4, each with a time at which its leases were in force.
var recorded4 = map[string]time.Time{"testdata/kea4-2.2": time.Unix(1798293690, 0), "testdata/kea4-3.0": time.Unix(1798294999, 0)}

const header4 = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id\n"

func lines4(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	errtest.Must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func describe4(l *ingestv1.Lease4) string {
	return fmt.Sprintf("%x %x %d@%d %s %q %x", l.HardwareAddress, l.ClientId, l.Valid, l.Stamp, l.LinkName, l.HostName, l.RelayAgentInfo)
}

// TestIPv4FileAgreesWithKeasList: what the lease file comes to is what Kea listed at the end.
func TestIPv4FileAgreesWithKeasList(t *testing.T) {
	for dir, now := range recorded4 {
		m, err := NewMemfile(Config{Files: []string{dir + "/kea-leases4.csv"}, KeaConfig: dir + "/kea-dhcp4.conf", Report: func(e *LineError) { t.Error(e) }})
		errtest.Must(t, err)
		sink := leasetest.NewSink(now)
		errtest.Must(t, m.Run(t.Context(), sink))
		seen, got, want := sink.Seen(), map[string]string{}, map[string]string{}
		for p, l := range seen.Leases {
			got[p.String()] = describe4(l.V4)
		}
		for _, text := range lines4(t, dir+"/leases.jsonl") {
			var r record.Row
			if err := record.ParseLease(scan.IPv4, []byte(text), &r); err != nil || r.RelaysFail != nil {
				t.Fatal(text, err, r.RelaysFail)
			}
			if c := record.NewChange(); r.Leased() && c.Fill(&r, 0, 0) == nil {
				want[r.Prefix.String()] = describe4(c.Message.GetUpsert4())
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || len(got) < 12 {
			t.Errorf("%s: %d leases\n%s", dir, len(got), diff)
		}
		first := seen.Leases[netip.MustParsePrefix("198.51.100.10/32")].V4
		if string(first.GetRelayAgentInfo()) != "\x01\x12olt1 eth 1/1/1:101\x02\x0aline-08271\x0c\x05bng-1" || string(first.GetHostName()) != "cpe-plain" ||
			!bytes.Equal(first.GetHardwareAddress(), first.GetClientId()[1:]) || first.GetValid() != 7200 {
			t.Errorf("%s: %v", dir, first)
		}
		var links []string
		for _, l := range seen.Links {
			links = append(links, fmt.Sprint(l.Label, l.Prefixes, l.Relays, l.Pools[0], " ", len(l.Pools)))
		}
		if diff := cmp.Diff([]string{"subnet 1[198.51.100.0/25] []198.51.100.10/31 6", "subnet 2[198.51.100.128/25] []198.51.100.144/28 1",
			"subnet 3[203.0.113.0/25] []203.0.113.10/31 5", "subnet 4[203.0.113.128/26] []203.0.113.130/31 8"}, links); diff != "" || m.Condition().Notice != "" {
			t.Errorf("%s: %s\n%s", dir, m.Condition().Notice, diff)
		}
	}
}

func TestIPv4LeaseOutlivesItsBadParts(t *testing.T) {
	columns, err := record.ParseHeader([]byte(strings.TrimSpace(header4)))
	errtest.Must(t, err)
	const good = `192.0.2.7,02:00:5e:00:53:01,01:02,60,1798294990,1,0,0,cpe,0,{ "ISC": { "relay-agent-info": "0x010161" } },0`
	for name, tc := range map[string]struct {
		old, new string
		kept     bool
	}{
		"option 82 is no hex":   {"0x010161", "0xZZ", true},
		"option 82 is too long": {"0x010161", "0x" + strings.Repeat("00", 511), true},
		"no JSON":               {"} }", "}", true},
		"client-id is no hex":   {",01:02,", ",router,", true},
		"client-id is too long": {",01:02,", "," + strings.Repeat("01", 256) + ",", true},
		"name is too long":      {"cpe", strings.Repeat("x", 256), true},
		"chaddr is too long":    {"53:01", "53" + strings.Repeat(":01", 15), true},
		"no client":             {"02:00:5e:00:53:01,01:02", ",", false},
		"IPv6":                  {"192.0.2.7", "2001:db8::7", false},
		"multicast":             {"192.0.2.7", "224.0.0.7", false},
	} {
		p := record.Parser{Columns: columns}
		err := p.Parse([]byte(strings.Replace(good, tc.old, tc.new, 1)))
		if l := p.Row.Lease4(); (err == nil) != tc.kept || tc.kept && (p.Row.RelaysFail == nil || l.Validate() != nil || !p.Row.Leased()) {
			t.Errorf("%s: %v, %v, %+v", name, err, p.Row.RelaysFail, l)
		}
	}
}

// follow4 runs a server until the test ends.
func follow4(t *testing.T, config ServerConfig, sink *leasetest.Sink) *Server {
	t.Helper()
	s, err := NewServer(config)
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, sink) }()
	t.Cleanup(func() { cancel(); <-done })
	return s
}

func await4(t *testing.T, sink *leasetest.Sink, what string, so func(leasetest.Seen) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	errtest.Must(t, sink.Await(ctx, what, so))
}

// TestIPv4FileOfTheOtherServer: the agent reports the ends that it has not seen happen, but no expiry. A file of the other server ends nothing.
func TestIPv4FileOfTheOtherServer(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "leases.csv"), time.Now().Unix()
	line := func(host, valid, state int) string {
		return fmt.Sprintf("192.0.2.%d,02:00:5e:00:53:%02x,,%d,%d,1,0,0,,%d,,0\n", host, host, valid, now+int64(valid), state)
	}
	whole := header4 + line(1, 3600, 0) + line(2, 3600, 0) + line(2, 0, 3) + line(2, 0, 2) + line(3, 3600, 0) + line(3, 3600, 2) + line(3, 0, 2)
	put := func(text string) {
		errtest.Must(t, errors.Join(os.WriteFile(path+".new", []byte(text), 0o644), os.Rename(path+".new", path)))
	}
	put(whole)
	sink := leasetest.NewSink(time.Time{})
	s := follow4(t, ServerConfig{Leases: path}, sink)
	await4(t, sink, "the first statement", func(s leasetest.Seen) bool { return s.Resyncs == 1 })
	if seen := sink.Seen(); !slices.Equal(seen.Steps, []string{"begin links=false", "upsert 192.0.2.1/32", "REASON_RELEASED 192.0.2.2/32", "end"}) ||
		seen.Begun.Family != ingestv1.Family_FAMILY_IPV4 || s.Condition().Away {
		t.Fatalf("%+v, %+v", seen, s.Condition())
	}
	put(strings.Join(lines4(t, "testdata/kea-3.3/kea-leases6.csv")[:5], "\n") + "\n")
	waittest.Until(t, "it is away", func() bool {
		c := s.Condition()
		return c.Away && strings.Contains(c.Trouble, "the lease file of Kea's DHCPv6 server, but the source is IPv4")
	})
	if seen := sink.Seen(); len(seen.Leases) != 1 || seen.Resyncs != 1 {
		t.Errorf("%+v", seen)
	}
	put(whole + line(4, 3600, 0))
	await4(t, sink, "the right file", func(s leasetest.Seen) bool { return len(s.Leases) == 2 })
	waittest.Until(t, "it is back", func() bool { return !s.Condition().Away })
}

// TestIPv4Pushes: the first push tells the family, and Kea's pushes come to what it listed, but for what an operator did and what ran out.
func TestIPv4Pushes(t *testing.T) {
	for dir, now := range recorded4 {
		sink := leasetest.NewSink(now)
		s := follow4(t, ServerConfig{Push: idleListener{}, now: func() time.Time { return now }}, sink)
		for _, text := range lines4(t, dir+"/ha-backup.jsonl") {
			if answer := serve(t, s, text); answer.result != 0 || !strings.HasPrefix(answer.text, "IPv4 lease") || s.kea.IsOtherFamily(t.Context(), scan.IPv4, true) {
				t.Fatalf("%s: %+v", text, answer)
			}
		}
		seen := sink.Seen()
		for _, step := range []string{"REASON_RELEASED 198.51.100.16/32", "REASON_DECLINED 198.51.100.17/32"} {
			if !slices.Contains(seen.Steps, step) {
				t.Errorf("%s: no %s in %q", dir, step, seen.Steps)
			}
		}
		for _, text := range lines4(t, dir+"/leases.jsonl") {
			var r record.Row
			errtest.Must(t, record.ParseLease(scan.IPv4, []byte(text), &r))
			l, has := seen.Leases[r.Prefix]
			if added := r.Prefix.Addr().String() == "198.51.100.125"; !added && r.State != record.StateReclaimed &&
				(has != r.Leased() || has && !bytes.Equal(l.V4.RelayAgentInfo, r.AgentInfo)) {
				t.Errorf("%s: Kea lists %s, the sink has %v", dir, text, l.V4)
			}
		}
		if !s.kea.IsOtherFamily(t.Context(), scan.IPv6, true) {
			t.Error("a push of the DHCPv6 server is taken")
		}
	}
}

// TestIPv4PushWhileKeaIsDown: where the command API will tell the family, a push of kea-dhcp4 does not.
func TestIPv4PushWhileKeaIsDown(t *testing.T) {
	kea := newTestControl(t, control.ControlConfig{URL: "unix:" + filepath.Join(t.TempDir(), "none")})
	s, err := NewServer(ServerConfig{Push: idleListener{}, Control: kea})
	errtest.Must(t, err)
	if answer := serve(t, s, `{"command":"lease4-update"}`); s.IPv4() || answer.result != control.ResultUnsupported {
		t.Errorf("IPv4: %v, %+v", s.IPv4(), answer)
	}
	if s.kea.IsOtherFamily(t.Context(), scan.IPv6, true) {
		t.Error("a push of the DHCPv6 server is refused")
	}
}

// serve passes a request to the handler for pushes, without a socket.
func serve(t *testing.T, s *Server, body string) pushReply {
	t.Helper()
	w := httptest.NewRecorder()
	s.pushes.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body)))
	reply, err := readReply(w.Code, w.Body.Bytes())
	errtest.Must(t, err)
	return reply
}

// idleListener stands for the listener where a test calls the handler itself.
type idleListener struct{ net.Listener }
