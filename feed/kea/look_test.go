package kea

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

var lookAll = &ingestv1.Look{All: true}

func host4(host int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(host)}), 32)
}

func leaseLine4(host int, name string) string {
	return fmt.Sprintf("192.0.2.%d,02:00:5e:00:53:%02x,,3600,%d,1,0,0,%s,0,,0\n", host, host, time.Now().Unix()+3600, name)
}

// proved repeats a look at all leases until one proves the time of its own call.
func proved(t *testing.T, s *Server) (p feed.Proof) {
	t.Helper()
	waittest.Until(t, "a proof", func() bool {
		asked := time.Now()
		p = s.Look(t.Context(), lookAll)
		return !p.Began.Before(asked)
	})
	return p
}

// config4 returns a configuration of kea-dhcp4 with one subnet; more is inserted as members.
func config4(leases, subnet, more string) []byte {
	return fmt.Appendf(nil, `{"Dhcp4": {%s "lease-database": {"type": "memfile", "name": %q}, "subnet4": [{"id": 1, "subnet": %q}]}}`, more, leases, subnet)
}

func TestLookReadsTheFileToItsEnd(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases.csv"), leasetest.NewSink(time.Time{})
	appendText(t, path, header4)
	s := follow4(t, ServerConfig{Leases: path}, sink)
	for host := 1; host < 200; host++ {
		if host%50 == 0 { // Kea begins a compaction
			errtest.Must(t, os.Rename(path, path+".1"))
			if p := s.Look(t.Context(), lookAll); !p.Began.IsZero() {
				t.Fatal("a missing file proves something")
			}
			appendText(t, path, header4)
		}
		line := leaseLine4(host, "")
		appendText(t, path, line[:20])
		if p := proved(t, s); len(p.LeftOut) > 0 || p.Partner != ingestv1.Partner_PARTNER_NONE {
			t.Fatalf("half a line: %+v", p)
		}
		appendText(t, path, line[20:])
		proved(t, s)
		if _, has := sink.Seen().Leases[host4(host)]; !has {
			t.Fatalf("the proof came before lease %d", host)
		}
	}
}

func TestLookAtAReplacedFile(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases.csv"), leasetest.NewSink(time.Time{})
	appendText(t, path, header4)
	s := follow4(t, ServerConfig{Leases: path}, sink)
	proved(t, s)
	appendText(t, path+".new", header4)
	errtest.Must(t, os.Rename(path+".new", path))
	waittest.Until(t, "the notice", func() bool { return sink.Seen().Resyncs == 2 && strings.Contains(s.Condition().Notice, "was replaced") })
	if p := s.Look(t.Context(), lookAll); !p.Began.IsZero() {
		t.Error("the new file proves something, although Kea may write to the old one")
	}
	appendText(t, path, leaseLine4(1, ""))
	proved(t, s)
}

func TestLookNamesUnreadableLines(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases.csv"), leasetest.NewSink(time.Time{})
	appendText(t, path, header4+leaseLine4(1, "a,b")+leaseLine4(1, "")+leaseLine4(2, "")+leaseLine4(2, "a,b"))
	s := follow4(t, ServerConfig{Leases: path}, sink)
	expect := func(notice string, want ...netip.Prefix) {
		t.Helper()
		if got := proved(t, s).LeftOut; !slices.Equal(got, want) || !strings.Contains(s.Condition().Notice, notice) {
			t.Fatalf("left out: %v, want %v; notice %q", got, want, s.Condition().Notice)
		}
	}
	expect("1 lease is left out", host4(2))
	appendText(t, path, leaseLine4(3, "a,b")+leaseLine4(4, "a,b")+leaseLine4(4, "")+"192.0.2.5,zz,,60,1000,1,0,0,,0,,0\n")
	expect("2 leases are left out", host4(2), host4(3))
	appendText(t, path, leaseLine4(2, "")+leaseLine4(3, ""))
	expect("")
	appendText(t, path, leaseLine4(6, "")[:20]+leaseLine4(7, ""))
	expect("not even the address", netip.Prefix{})
}

func TestLineAfterHalfALine(t *testing.T) {
	columns, err := record.ParseHeader([]byte(strings.TrimSpace(header4)))
	errtest.Must(t, err)
	half, whole := strings.TrimSpace(leaseLine4(6, "name")), strings.TrimSpace(leaseLine4(7, ""))
	for cut := 1; cut <= len(half); cut++ {
		var u record.Unread
		u.AddLine(&columns, []byte(half[:cut]+whole))
		if end := u[netip.Prefix{}]; !end.After(time.Now()) {
			t.Errorf("cut at %d: %v", cut, u)
		}
	}
}

func TestUnreadJSON(t *testing.T) {
	var u record.Unread
	u.AddJSON(scan.IPv6, []byte(`{"ip-address": "2001:db8:1::", "prefix-len": 56, "cltt": 1000, "valid-lft": 60, "duid": 5}`))
	u.AddJSON(scan.IPv6, []byte(`{"ip-address": 7}`))
	if end, has := u[netip.Prefix{}]; !has || !end.IsZero() || u[netip.MustParsePrefix("2001:db8:1::/56")].Unix() != 1060 {
		t.Error(u)
	}
}

func TestLookAfterAChangeOfTheConfiguration(t *testing.T) {
	dir, sink := t.TempDir(), leasetest.NewSink(time.Time{})
	path, config := filepath.Join(dir, "leases.csv"), filepath.Join(dir, "kea.conf")
	appendText(t, path, header4)
	errtest.Must(t, os.WriteFile(config, config4(path, "192.0.2.0/24", ""), 0o600))
	s := follow4(t, ServerConfig{Leases: path, KeaConfig: config}, sink)
	proved(t, s)
	const pair = `"hooks-libraries": [{"library": "libdhcp_ha.so", "parameters": {"high-availability": [{"mode": "hot-standby"}]}}],`
	errtest.Must(t, os.WriteFile(config, config4(path, "198.51.100.0/24", pair), 0o600))
	if p := proved(t, s); p.Partner != ingestv1.Partner_PARTNER_APART || !strings.Contains(fmt.Sprint(sink.Seen().Links), "198.51.100.0") {
		t.Errorf("%+v, links %v", p, sink.Seen().Links)
	}
	errtest.Must(t, os.WriteFile(config, config4(filepath.Join(dir, "next.csv"), "198.51.100.0/24", ""), 0o600))
	waittest.Until(t, "the notice", func() bool {
		if p := s.Look(t.Context(), lookAll); !p.Began.IsZero() {
			t.Fatal("the file proves something, although Kea may write another one")
		}
		return sink.Seen().Resyncs == 3 && strings.Contains(s.Condition().Notice, "another place")
	})
}

func TestSubnetsWithoutLeases(t *testing.T) {
	for _, way := range []string{"orphan", "missing", "Kea is down"} {
		t.Run(way, func(t *testing.T) {
			dir, sink := t.TempDir(), leasetest.NewSink(time.Time{})
			path := filepath.Join(dir, "leases.csv")
			c := ServerConfig{Leases: path, KeaConfig: filepath.Join(dir, "kea.conf")}
			errtest.Must(t, os.WriteFile(c.KeaConfig, config4(path, "192.0.2.0/24", ""), 0o600))
			switch way {
			case "orphan":
				c.Leases = filepath.Join(dir, "old.csv")
				appendText(t, c.Leases, header4)
			case "Kea is down":
				c.Leases, c.Control = "", newTestControl(t, ControlConfig{URL: filepath.Join(dir, "socket")})
			}
			s := follow4(t, c, sink)
			await4(t, sink, "the links", func(s leasetest.Seen) bool { return len(s.Links) == 1 })
			seen, p := sink.Seen(), s.Look(t.Context(), lookAll)
			if seen.Resyncs > 0 || seen.Begun.Family != ingestv1.Family_FAMILY_IPV4 || !seen.Begun.Links || !p.Began.IsZero() {
				t.Errorf("%+v, %+v", seen, p)
			}
		})
	}
}
