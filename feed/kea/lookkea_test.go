package kea

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// startKea4 starts a real kea-dhcp4 that opens no DHCP socket. configure writes its configuration with another subnet.
func startKea4(t *testing.T) (k *keaProcess, configure func(subnet string)) {
	k = newKea(t, nil)
	k.path = keaBinary(t, "kea-dhcp4")
	configure = func(subnet string) {
		k.write("kea-dhcp6.conf", map[string]any{"Dhcp4": map[string]any{ // start uses this name
			"interfaces-config": map[string]any{"interfaces": []string{}},
			"control-socket":    map[string]any{"socket-type": "unix", "socket-name": k.socket},
			"lease-database":    map[string]any{"type": "memfile", "name": filepath.Join(k.dir, "leases.csv"), "lfc-interval": 0},
			"hooks-libraries":   []any{map[string]any{"library": leasetest.FindKea(t).Hook("lease_cmds")}},
			"subnet4":           []any{map[string]any{"id": 1, "subnet": "192.0.2.0/24"}, map[string]any{"id": 2, "subnet": subnet}},
		}})
	}
	configure("198.51.100.0/24")
	k.start()
	return k, configure
}

func (k *keaProcess) add4(host int) {
	k.must("lease4-add", map[string]any{"ip-address": host4(host).Addr().String(), "hw-address": fmt.Sprintf("02:00:5e:00:53:%02x", host),
		"client-id": fmt.Sprintf("ff:00:%02x", host), "valid-lft": 3600}, nil)
}

func TestLookAsksARealKeaForKeys(t *testing.T) {
	t.Parallel()
	k, _ := startKea4(t)
	sink := leasetest.NewSink(time.Time{})
	s := follow4(t, ServerConfig{Control: k.asks()}, sink)
	proved(t, s)
	for host, keys := range map[int]*ingestv1.Keys{
		1: {Addresses: [][]byte{{192, 0, 2, 1}, {192, 0, 2, 99}}},
		2: {HardwareAddresses: [][]byte{{2, 0, 0x5e, 0, 0x53, 2}, {2, 0, 0x5e, 0, 0x53, 99}}},
		3: {ClientIds: [][]byte{{0xff, 0, 3}, {0xff, 0, 99}}},
	} {
		k.add4(host)
		var p feed.Proof
		waittest.Until(t, "both keys are checked", func() bool {
			p = s.Look(t.Context(), &ingestv1.Look{Keys: keys})
			return input.CountKeys(p.Checked) == 2
		})
		if _, has := sink.Seen().Leases[host4(host)]; !has || p.Partner != ingestv1.Partner_PARTNER_NONE {
			t.Errorf("lease %d was sent: %v; %+v", host, has, p)
		}
	}
	k.add4(4)
	added := time.Now()
	if p := s.Look(t.Context(), &ingestv1.Look{}); p.Began.After(added) {
		t.Error("a look without a query proves more than the last list")
	}
	proved(t, s)
	if _, has := sink.Seen().Leases[host4(4)]; !has {
		t.Error("the proof came before the list")
	}
	k.stop()
	stopped := time.Now()
	request := &ingestv1.Look{All: true, Keys: &ingestv1.Keys{Addresses: [][]byte{{192, 0, 2, 9}}}}
	if p := s.Look(t.Context(), request); input.CountKeys(p.Checked) > 0 || p.Began.After(stopped) {
		t.Errorf("a stopped Kea: %+v", p)
	}
}

func TestLookAfterAReloadOfARealKea(t *testing.T) {
	slowtest.Skip(t)
	for _, way := range []string{"file and control", "control"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			k, configure := startKea4(t)
			c, sink := ServerConfig{Control: k.asks()}, leasetest.NewSink(time.Time{})
			if way != "control" {
				c.Leases = filepath.Join(k.dir, "leases.csv")
			}
			s := follow4(t, c, sink)
			proved(t, s)
			<-time.After(2 * time.Second) // Kea reports the time of a reload in whole seconds
			configure("203.0.113.0/24")
			k.must("config-reload", nil, nil)
			k.add4(1)
			proved(t, s)
			if seen := sink.Seen(); len(seen.Leases) != 1 || !strings.Contains(fmt.Sprint(seen.Links), "203.0.113.0") {
				t.Errorf("the proof came before the links: %+v", seen)
			}
		})
	}
}

func TestLookAtARealPair(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, _ := newPair(t, -1)
	keas[0].start()
	keas[1].start()
	s := follow4(t, ServerConfig{Leases: filepath.Join(keas[0].dir, "leases.csv"), Control: keas[0].asks()}, leasetest.NewSink(time.Time{}))
	waittest.Until(t, "the pair works", func() bool { return proved(t, s).Partner == ingestv1.Partner_PARTNER_SHARED })
	keas[1].stop()
	waittest.Until(t, "Kea serves alone", func() bool {
		s.Look(t.Context(), lookAll)
		return s.Condition().PairState == "partner-down"
	})
	if p := proved(t, s); p.Partner != ingestv1.Partner_PARTNER_APART {
		t.Errorf("partner-down: %+v", p)
	}
}

func TestWaitingKeaIsProvedAndNamed(t *testing.T) {
	slowtest.Skip(t)
	for _, way := range []string{"file and control", "control"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			keas, _ := newPair(t, 1)
			k, want := keas[1], feed.ServerName{Name: "b", Servers: 2}
			c, sink := ServerConfig{Control: k.asks()}, leasetest.NewSink(time.Time{})
			if way != "control" {
				c.Leases = filepath.Join(k.dir, "leases.csv")
			}
			expectName := func(when, config string, want feed.ServerName) {
				s, err := NewServer(ServerConfig{Leases: c.Leases, Control: k.asks(), KeaConfig: config})
				errtest.Must(t, err)
				if got := s.NameServer(t.Context()); got != want {
					t.Errorf("%s: %+v, want %+v", when, got, want)
				}
			}
			k.start()
			k.addMany(0, 4) // the fifth is declined
			expectName("before Run", "", want)
			s := follow4(t, c, sink)
			waittest.Until(t, "a proof", func() bool { return !s.Look(t.Context(), lookAll).Began.IsZero() })
			if seen, state := sink.Seen(), s.Condition().PairState; seen.Resyncs == 0 || len(seen.Leases) != 4 || state != "waiting" {
				t.Errorf("%d resyncs and %d leases in the state %s", seen.Resyncs, len(seen.Leases), state)
			}
			k.stop()
			if got := s.NameServer(t.Context()); got != want {
				t.Errorf("after Kea has stopped: %+v", got)
			}
			expectName("by the file of a stopped Kea", filepath.Join(k.dir, "kea-dhcp6.conf"), want)
		})
	}
}
