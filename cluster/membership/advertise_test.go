package membership

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// A name that is a loopback address on the machine itself, as Debian's 127.0.1.1, is told once, and not told to others.
func TestOwnNameIsLoopback(t *testing.T) {
	for name, tc := range map[string]struct {
		bind, advertise string
		want            string
		warns           int
	}{
		"an address":         {"192.0.2.7:5472", "192.0.2.8:5472", "192.0.2.8", 0},
		"loopback's name":    {"192.0.2.7:5472", "localhost:5472", "192.0.2.7", 1},
		"loopback's address": {"192.0.2.7:5472", "127.0.1.1:5472", "192.0.2.7", 1},
		"nothing else known": {"[::]:5472", "127.0.1.1:5472", "127.0.1.1", 1},
		"a laptop":           {"127.0.0.1:5472", "127.0.1.1:5472", "127.0.1.1", 0},
	} {
		var log bytes.Buffer
		g, err := New(Config{Bind: tc.bind, Advertise: tc.advertise, Join: []string{"127.0.0.1:9"}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		errtest.Must(t, err)
		errtest.Must(t, g.Announce(Peer{ID: "a"}))
		for range 2 {
			conf, err := g.listConfig(t.Context())
			errtest.Must(t, err)
			if conf.AdvertiseAddr != tc.want {
				t.Errorf("%s: others are told %s, want %s", name, conf.AdvertiseAddr, tc.want)
			}
		}
		if n := strings.Count(log.String(), "level=WARN"); n != tc.warns || n > 0 && !strings.Contains(log.String(), "gossip.advertise") {
			t.Errorf("%s: the log has %d warnings, want %d:\n%s", name, n, tc.warns, log.String())
		}
	}
}

// The same name in the addresses to join is told once, too. Another port is another node of this machine.
func TestOwnNameInJoinIsLoopback(t *testing.T) {
	for name, tc := range map[string]struct {
		bind, join, place string
		warns             int
	}{
		"its own name":     {"192.0.2.7:5472", "node1:5472", "127.0.1.1:5472", 1},
		"on all addresses": {"[::]:5472", "node1:5472", "127.0.1.1:5472", 0},
		"another's name":   {"192.0.2.7:5472", "node2:5472", "192.0.2.8:5472", 0},
		"another port":     {"192.0.2.7:5472", "localhost:5482", "127.0.0.1:5482", 0},
		"a laptop":         {"127.0.0.1:5472", "localhost:5472", "127.0.0.1:5472", 0},
	} {
		var log bytes.Buffer
		g, err := New(Config{Bind: tc.bind, Join: []string{tc.join}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		errtest.Must(t, err)
		for range 2 {
			g.checkOwnName(tc.join, tc.place)
		}
		if n := strings.Count(log.String(), "level=WARN"); n != tc.warns || n > 0 && !strings.Contains(log.String(), "cluster.join") {
			t.Errorf("%s: the log has %d warnings, want %d:\n%s", name, n, tc.warns, log.String())
		}
	}
}
