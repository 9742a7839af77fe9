package kea_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// config4 returns a configuration of kea-dhcp4 with one subnet; more is inserted as members.
func config4(leases, subnet, more string) []byte {
	return fmt.Appendf(nil, `{"Dhcp4": {%s "lease-database": {"type": "memfile", "name": %q}, "subnet4": [{"id": 1, "subnet": %q}]}}`, more, leases, subnet)
}

func TestLookAfterAChangeOfTheConfiguration(t *testing.T) {
	dir, sink := t.TempDir(), leasetest.NewSink(time.Time{})
	path, config := filepath.Join(dir, "leases.csv"), filepath.Join(dir, "kea.conf")
	keatest.AppendText(t, path, keatest.Header4)
	errtest.Must(t, os.WriteFile(config, config4(path, "192.0.2.0/24", ""), 0o600))
	s := keatest.Follow4(t, kea.ServerConfig{Leases: path, KeaConfig: config}, sink)
	keatest.Proved(t, s)
	const pair = `"hooks-libraries": [{"library": "libdhcp_ha.so", "parameters": {"high-availability": [{"mode": "hot-standby"}]}}],`
	errtest.Must(t, os.WriteFile(config, config4(path, "198.51.100.0/24", pair), 0o600))
	if p := keatest.Proved(t, s); p.Partner != ingestv1.Partner_PARTNER_APART || !strings.Contains(fmt.Sprint(sink.Seen().Links), "198.51.100.0") {
		t.Errorf("%+v, links %v", p, sink.Seen().Links)
	}
	errtest.Must(t, os.WriteFile(config, config4(filepath.Join(dir, "next.csv"), "198.51.100.0/24", ""), 0o600))
	waittest.Until(t, "the notice", func() bool {
		if p := s.Look(t.Context(), keatest.LookAll); !p.Began.IsZero() {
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
			c := kea.ServerConfig{Leases: path, KeaConfig: filepath.Join(dir, "kea.conf")}
			errtest.Must(t, os.WriteFile(c.KeaConfig, config4(path, "192.0.2.0/24", ""), 0o600))
			switch way {
			case "orphan":
				c.Leases = filepath.Join(dir, "old.csv")
				keatest.AppendText(t, c.Leases, keatest.Header4)
			case "Kea is down":
				c.Leases, c.Control = "", keatest.NewControl(t, kea.ControlConfig{URL: filepath.Join(dir, "socket")})
			}
			s := keatest.Follow4(t, c, sink)
			await4(t, sink, "the links", func(s leasetest.Seen) bool { return len(s.Links) == 1 })
			seen, p := sink.Seen(), s.Look(t.Context(), keatest.LookAll)
			if seen.Resyncs > 0 || seen.Begun.Family != ingestv1.Family_FAMILY_IPV4 || !seen.Begun.Links || !p.Began.IsZero() {
				t.Errorf("%+v, %+v", seen, p)
			}
		})
	}
}

// startKea4 starts a real kea-dhcp4 that opens no DHCP socket. configure writes its configuration with another subnet.
func startKea4(t *testing.T) (k *keatest.KeaProcess, configure func(subnet string)) {
	k = keatest.NewKea(t, nil)
	k.Path = keatest.KeaBinary(t, "kea-dhcp4")
	configure = func(subnet string) {
		k.Write("kea-dhcp6.conf", map[string]any{"Dhcp4": map[string]any{ // start uses this name
			"interfaces-config": map[string]any{"interfaces": []string{}},
			"control-socket":    map[string]any{"socket-type": "unix", "socket-name": k.Socket},
			"lease-database":    map[string]any{"type": "memfile", "name": filepath.Join(k.Dir, "leases.csv"), "lfc-interval": 0},
			"hooks-libraries":   []any{map[string]any{"library": leasetest.FindKea(t).Hook("lease_cmds")}},
			"subnet4":           []any{map[string]any{"id": 1, "subnet": "192.0.2.0/24"}, map[string]any{"id": 2, "subnet": subnet}},
		}})
	}
	configure("198.51.100.0/24")
	k.Start()
	return k, configure
}

func TestLookAsksARealKeaForKeys(t *testing.T) {
	t.Parallel()
	k, _ := startKea4(t)
	sink := leasetest.NewSink(time.Time{})
	s := keatest.Follow4(t, kea.ServerConfig{Control: k.Asks()}, sink)
	keatest.Proved(t, s)
	for host, keys := range map[int]*ingestv1.Keys{
		1: {Addresses: [][]byte{{192, 0, 2, 1}, {192, 0, 2, 99}}},
		2: {HardwareAddresses: [][]byte{{2, 0, 0x5e, 0, 0x53, 2}, {2, 0, 0x5e, 0, 0x53, 99}}},
		3: {ClientIds: [][]byte{{0xff, 0, 3}, {0xff, 0, 99}}},
	} {
		k.Add4(host)
		var p feed.Proof
		waittest.Until(t, "both keys are checked", func() bool {
			p = s.Look(t.Context(), &ingestv1.Look{Keys: keys})
			return input.CountKeys(p.Checked) == 2
		})
		if _, has := sink.Seen().Leases[keatest.Host4(host)]; !has || p.Partner != ingestv1.Partner_PARTNER_NONE {
			t.Errorf("lease %d was sent: %v; %+v", host, has, p)
		}
	}
	k.Add4(4)
	added := time.Now()
	if p := s.Look(t.Context(), &ingestv1.Look{}); p.Began.After(added) {
		t.Error("a look without a query proves more than the last list")
	}
	keatest.Proved(t, s)
	if _, has := sink.Seen().Leases[keatest.Host4(4)]; !has {
		t.Error("the proof came before the list")
	}
	waittest.Until(t, "the agent says that a query could not wait for a list", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		s.Look(ctx, &ingestv1.Look{All: true})
		return strings.Contains(s.Condition().Notice, "held back")
	})
	k.Stop()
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
			c, sink := kea.ServerConfig{Control: k.Asks()}, leasetest.NewSink(time.Time{})
			if way != "control" {
				c.Leases = filepath.Join(k.Dir, "leases.csv")
			}
			s := keatest.Follow4(t, c, sink)
			keatest.Proved(t, s)
			<-time.After(2 * time.Second) // Kea reports the time of a reload in whole seconds
			configure("203.0.113.0/24")
			k.Must("config-reload", nil, nil)
			k.Add4(1)
			keatest.Proved(t, s)
			if seen := sink.Seen(); len(seen.Leases) != 1 || !strings.Contains(fmt.Sprint(seen.Links), "203.0.113.0") {
				t.Errorf("the proof came before the links: %+v", seen)
			}
		})
	}
}

func TestLookAtARealPair(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, _ := keatest.NewPair(t, -1)
	keas[0].Start()
	keas[1].Start()
	s := keatest.Follow4(t, kea.ServerConfig{Leases: filepath.Join(keas[0].Dir, "leases.csv"), Control: keas[0].Asks()}, leasetest.NewSink(time.Time{}))
	waittest.Until(t, "the pair works", func() bool { return keatest.Proved(t, s).Partner == ingestv1.Partner_PARTNER_SHARED })
	keas[1].Stop()
	waittest.Until(t, "Kea serves alone", func() bool {
		s.Look(t.Context(), keatest.LookAll)
		return s.Condition().PairState == "partner-down"
	})
	if p := keatest.Proved(t, s); p.Partner != ingestv1.Partner_PARTNER_APART {
		t.Errorf("partner-down: %+v", p)
	}
}

func TestWaitingKeaIsProvedAndNamed(t *testing.T) {
	slowtest.Skip(t)
	for _, way := range []string{"file and control", "control"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			keas, _ := keatest.NewPair(t, 1)
			k, want := keas[1], feed.ServerName{Name: "b", Servers: 2}
			c, sink := kea.ServerConfig{Control: k.Asks()}, leasetest.NewSink(time.Time{})
			if way != "control" {
				c.Leases = filepath.Join(k.Dir, "leases.csv")
			}
			expectName := func(when, config string, want feed.ServerName) {
				s, err := kea.NewServer(kea.ServerConfig{Leases: c.Leases, Control: k.Asks(), KeaConfig: config})
				errtest.Must(t, err)
				if got := s.NameServer(t.Context()); got != want {
					t.Errorf("%s: %+v, want %+v", when, got, want)
				}
			}
			k.Start()
			k.AddMany(0, 4) // the fifth is declined
			expectName("before Run", "", want)
			s := keatest.Follow4(t, c, sink)
			waittest.Until(t, "a proof", func() bool { return !s.Look(t.Context(), keatest.LookAll).Began.IsZero() })
			if seen, state := sink.Seen(), s.Condition().PairState; seen.Resyncs == 0 || len(seen.Leases) != 4 || state != "waiting" {
				t.Errorf("%d resyncs and %d leases in the state %s", seen.Resyncs, len(seen.Leases), state)
			}
			k.Stop()
			if got := s.NameServer(t.Context()); got != want {
				t.Errorf("after Kea has stopped: %+v", got)
			}
			expectName("by the file of a stopped Kea", filepath.Join(k.Dir, "kea-dhcp6.conf"), want)
		})
	}
}
