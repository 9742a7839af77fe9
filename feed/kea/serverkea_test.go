package kea_test

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestServerBesideARealKea goes through what an operator does to a Kea, and holds the cluster against lease6-get-all after each step: by
// the lease file with Kea's socket beside it, by the file alone, and by pages alone.
func TestServerBesideARealKea(t *testing.T) {
	slowtest.Skip(t)
	for _, way := range []string{"file and control", "file", "pages"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			k := keatest.NewKea(t, nil)
			k.Start()
			k.AddMany(0, 250)
			var config kea.ServerConfig
			if way != "pages" {
				config.Leases, config.KeaConfig = filepath.Join(k.Dir, "leases.csv"), filepath.Join(k.Dir, "kea-dhcp6.conf")
			}
			if way != "file" {
				config.Control, config.Page = keatest.NewControl(t, control.ControlConfig{URL: k.Socket}), 100
			}
			if way == "pages" {
				config.Resync = time.Second
			}
			r := keatest.Start(t, config)
			same := func(step string) {
				t.Helper()
				want := k.InForce()
				var got map[string]string
				ok := func() bool { got = r.Sink.Set(); return maps.Equal(want, got) }
				limit := time.Now().Add(time.Minute)
				waittest.Until(t, step, func() bool { return ok() || time.Now().After(limit.Add(-2*time.Second)) })
				if diff := cmp.Diff(want, got); diff != "" {
					t.Fatalf("after %s (-Kea +cluster): %.2000s", step, diff)
				}
			}
			same("the beginning")
			k.AddMany(200, 100)
			same("adding and renewing")
			for _, i := range []int{5, 8, 205} {
				k.Must("lease6-del", map[string]any{"ip-address": keatest.MadeLease(i)["ip-address"], "type": "IA_NA"}, nil)
			}
			same("lease6-del")
			other := keatest.MadeLease(6)
			other["duid"], other["iaid"] = "00:03:00:01:aa:bb:cc:dd:ee:ff", 77
			k.Must("lease6-update", with(other, "force-create", true), nil)
			same("another client has the address")
			k.Must("lease6-wipe", map[string]any{"subnet-id": 1}, nil)
			same("lease6-wipe")
			k.AddMany(1000, 150)
			same("adding anew")
			k.Stop()
			if way == "pages" {
				waittest.Until(t, "trouble while Kea is away", func() bool { return r.Server.Condition().Trouble != "" })
			}
			k.Start()
			k.AddMany(2000, 20)
			same("a restart")
			waittest.Until(t, "no trouble", func() bool { return r.Server.Condition().Trouble == "" })
			if got := r.Server.Condition(); got.Refused != 0 {
				t.Errorf("%+v", got)
			}
			if err := r.Sink.Has(r.Ctx, func() bool { return r.Sink.Labels()["1"] || len(r.Sink.Labels()) >= 2 }); err != nil {
				t.Errorf("links %v", r.Sink.Labels())
			}
		})
	}
}

func with(l map[string]any, name string, value any) map[string]any {
	l = maps.Clone(l)
	l[name] = value
	return l
}

// TestTornLineIsMadeGoodByKea: Kea has been cut off in the middle of a line, and glues the next to it. Its memory knows both leases
// of the time after.
func TestTornLineIsMadeGoodByKea(t *testing.T) {
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 30)
	path := filepath.Join(k.Dir, "leases.csv")
	r := keatest.Start(t, kea.ServerConfig{Leases: path, Control: keatest.NewControl(t, control.ControlConfig{URL: k.Socket})})
	waittest.Until(t, "the beginning", func() bool { return maps.Equal(k.InForce(), r.Sink.Set()) })
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0o600)
	errtest.Must(t, err)
	if _, err := f.WriteString("2001:db8:1::77,00:01:00"); err != nil {
		t.Fatal(err)
	}
	errtest.Must(t, f.Close())
	k.Add(keatest.MadeLease(100))
	k.Add(keatest.MadeLease(102))
	waittest.Until(t, "Kea's memory", func() bool { return maps.Equal(k.InForce(), r.Sink.Set()) })
	// Kea may have been asked before the line was read.
	waittest.Until(t, "one line is refused", func() bool { return r.Server.Condition().Refused == 1 })
}
