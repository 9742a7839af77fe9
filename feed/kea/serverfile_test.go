package kea

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/errtest"
)

// script is a way that says what a test wants, once.
type script []record.Chunk

func (s script) Read(ctx context.Context, _ <-chan struct{}, out func(context.Context, record.Chunk) error) error {
	for _, c := range s {
		if err := out(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (s script) Problems() problem.List { return nil }

// TestFileOfAServerThatIsBehind: a proof needs all leases of Kea's file, also those of which its partner may have newer versions.
func TestFileOfAServerThatIsBehind(t *testing.T) {
	listed := record.Row{Prefix: netip.MustParsePrefix("2001:db8::1/128")}
	happened := record.Row{Prefix: netip.MustParsePrefix("2001:db8::2/128")}
	said := script{{Begin: &record.ResyncStart{}}, {Rows: []record.Row{listed}}, {Events: true, Rows: []record.Row{happened}}, {End: true}}
	for _, tc := range []struct{ state, want string }{
		{"waiting", "begin ::1/128 ::2/128 end"},
		{"syncing", "begin ::1/128 ::2/128 end"},
		{"ready", "begin ::1/128 ::2/128 end"},
		{"hot-standby", "begin ::1/128 ::2/128 end"},
	} {
		kea := &statusKea{}
		kea.status.Store("-")
		kea.heartbeat.Store(fmt.Sprintf(`{"state":%q}`, tc.state))
		server := httptest.NewServer(kea)
		defer server.Close()
		var got []string
		w := newFileReader(said, newTestControl(t, control.ControlConfig{URL: server.URL}), control.LinkReader{}, nil)
		err := w.Read(t.Context(), nil, func(_ context.Context, c record.Chunk) error {
			switch {
			case c.Begin != nil:
				got = append(got, "begin")
			case c.End:
				got = append(got, "end")
			}
			for _, r := range c.Rows {
				got = append(got, strings.TrimPrefix(r.Prefix.String(), "2001:db8"))
			}
			return nil
		})
		if err != nil || strings.Join(got, " ") != tc.want {
			t.Errorf("%s: %q, want %q; error %v", tc.state, got, tc.want, err)
		}
	}
}

// TestStoppedKeaIsOneWarning: an agent that follows the lease file sees only by the command API that Kea has stopped, and tells it as at its start.
func TestStoppedKeaIsOneWarning(t *testing.T) {
	kea := &statusKea{}
	server := httptest.NewServer(kea)
	defer server.Close()
	var log bytes.Buffer
	s, err := NewServer(ServerConfig{Leases: "leases.csv", Control: newTestControl(t, control.ControlConfig{URL: server.URL}),
		Logger: slog.New(slog.NewTextHandler(&log, nil))})
	errtest.Must(t, err)
	w := s.newReaders()[0].way.(*fileReader)
	for _, status := range []string{`{"pid":1,"uptime":1000,"reload":500}`, `[]`, `[]`, `{"pid":1,"uptime":1000,"reload":500}`, `{"pid":1,"uptime":1000,"reload":500}`} {
		kea.status.Store(status)
		w.look(t.Context())
	}
	if got := log.String(); strings.Count(got, "level=WARN") != 1 || strings.Count(got, "Kea answers again") != 1 {
		t.Errorf("want one warning, and its end:\n%s", got)
	}
}
