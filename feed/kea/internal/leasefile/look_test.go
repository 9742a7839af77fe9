package leasefile_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func leaseLine4(host int, name string) string {
	return fmt.Sprintf("192.0.2.%d,02:00:5e:00:53:%02x,,3600,%d,1,0,0,%s,0,,0\n", host, host, time.Now().Unix()+3600, name)
}

func TestLookReadsTheFileToItsEnd(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases.csv"), leasetest.NewSink(time.Time{})
	keatest.AppendText(t, path, keatest.Header4)
	s := keatest.Follow4(t, kea.ServerConfig{Leases: path}, sink)
	for host := 1; host < 200; host++ {
		if host%50 == 0 { // Kea begins a compaction
			errtest.Must(t, os.Rename(path, path+".1"))
			if p := s.Look(t.Context(), keatest.LookAll); !p.Began.IsZero() {
				t.Fatal("a missing file proves something")
			}
			keatest.AppendText(t, path, keatest.Header4)
		}
		line := leaseLine4(host, "")
		keatest.AppendText(t, path, line[:20])
		if p := keatest.Proved(t, s); len(p.LeftOut) > 0 || p.Partner != ingestv1.Partner_PARTNER_NONE {
			t.Fatalf("half a line: %+v", p)
		}
		keatest.AppendText(t, path, line[20:])
		keatest.Proved(t, s)
		if _, has := sink.Seen().Leases[keatest.Host4(host)]; !has {
			t.Fatalf("the proof came before lease %d", host)
		}
	}
}

func TestLookAtAReplacedFile(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases.csv"), leasetest.NewSink(time.Time{})
	keatest.AppendText(t, path, keatest.Header4)
	s := keatest.Follow4(t, kea.ServerConfig{Leases: path}, sink)
	keatest.Proved(t, s)
	keatest.AppendText(t, path+".new", keatest.Header4)
	errtest.Must(t, os.Rename(path+".new", path))
	waittest.Until(t, "the notice", func() bool { return sink.Seen().Resyncs == 2 && strings.Contains(s.Condition().Notice, "was replaced") })
	if p := s.Look(t.Context(), keatest.LookAll); !p.Began.IsZero() {
		t.Error("the new file proves something, although Kea may write to the old one")
	}
	keatest.AppendText(t, path, leaseLine4(1, ""))
	keatest.Proved(t, s)
}

func TestLookNamesUnreadableLines(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases.csv"), leasetest.NewSink(time.Time{})
	keatest.AppendText(t, path, keatest.Header4+leaseLine4(1, "a,b")+leaseLine4(1, "")+leaseLine4(2, "")+leaseLine4(2, "a,b"))
	s := keatest.Follow4(t, kea.ServerConfig{Leases: path}, sink)
	expect := func(notice string, want ...netip.Prefix) {
		t.Helper()
		if got := keatest.Proved(t, s).LeftOut; !slices.Equal(got, want) || !strings.Contains(s.Condition().Notice, notice) {
			t.Fatalf("left out: %v, want %v; notice %q", got, want, s.Condition().Notice)
		}
	}
	expect("1 lease is left out", keatest.Host4(2))
	keatest.AppendText(t, path, leaseLine4(3, "a,b")+leaseLine4(4, "a,b")+leaseLine4(4, "")+"192.0.2.5,zz,,60,1000,1,0,0,,0,,0\n")
	expect("2 leases are left out", keatest.Host4(2), keatest.Host4(3))
	keatest.AppendText(t, path, leaseLine4(2, "")+leaseLine4(3, ""))
	expect("")
	keatest.AppendText(t, path, leaseLine4(6, "")[:20]+leaseLine4(7, ""))
	expect("not even the address", netip.Prefix{})
}

func TestLineAfterHalfALine(t *testing.T) {
	columns, err := record.ParseHeader([]byte(strings.TrimSpace(keatest.Header4)))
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
