package leasefile_test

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
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// script is a follower that sends the messages of a test, once.
type script []input.Message

func (s script) Read(ctx context.Context, _ <-chan struct{}, out input.Send) error {
	for _, c := range s {
		if err := out(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (s script) Problems() problem.List { return nil }

func (s script) Look(context.Context) bool { return false }
func (s script) IsUnwritten() bool         { return false }

// testInput is a leasefile.Input with its Kea.
type testInput struct {
	*leasefile.Input
	kea *keastate.State
}

func fileInput(follower leasefile.LineReader, c keastate.Config) testInput {
	kea := keastate.New(c)
	return testInput{leasefile.NewInput(follower, kea, input.Roles{Journal: true, Lister: c.Control != nil}), kea}
}

// poll polls Kea once, and reports whether a resync is due.
func (in testInput) poll(ctx context.Context) bool {
	return in.CheckStatus(ctx, in.kea.AskStatus(ctx), keatest.Discard)
}

// TestFileOfAServerThatIsBehind: a proof needs all leases of Kea's file, also those of which its partner may have newer versions.
func TestFileOfAServerThatIsBehind(t *testing.T) {
	listed := record.Row{Prefix: netip.MustParsePrefix("2001:db8::1/128")}
	happened := record.Row{Prefix: netip.MustParsePrefix("2001:db8::2/128")}
	said := script{&input.Begin{}, input.Snapshot{Rows: []record.Row{listed}}, input.Changes{Rows: []record.Row{happened}}, input.End{}}
	for _, tc := range []struct{ state, want string }{
		{"waiting", "begin ::1/128 ::2/128 end"},
		{"syncing", "begin ::1/128 ::2/128 end"},
		{"ready", "begin ::1/128 ::2/128 end"},
		{"hot-standby", "begin ::1/128 ::2/128 end"},
	} {
		kea := &keatest.StatusKea{}
		kea.Status.Store("-")
		kea.Heartbeat.Store(fmt.Sprintf(`{"state":%q}`, tc.state))
		server := httptest.NewServer(kea)
		defer server.Close()
		var got []string
		w := fileInput(said, keastate.Config{Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL})})
		err := w.Read(t.Context(), nil, func(_ context.Context, c input.Message) error {
			switch {
			case keatest.Is[*input.Begin](c):
				got = append(got, "begin")
			case keatest.Is[input.End](c):
				got = append(got, "end")
			}
			for _, r := range keatest.RowsOf(c) {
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
	fake := &keatest.StatusKea{}
	server := httptest.NewServer(fake)
	defer server.Close()
	var log bytes.Buffer
	s, err := kea.NewServer(kea.ServerConfig{Leases: "leases.csv", Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL}),
		Logger: slog.New(slog.NewTextHandler(&log, nil))})
	errtest.Must(t, err)
	w := keatest.Sender(s).NewJournal().(*leasefile.Input)
	for _, status := range []string{`{"pid":1,"uptime":1000,"reload":500}`, `[]`, `[]`, `{"pid":1,"uptime":1000,"reload":500}`, `{"pid":1,"uptime":1000,"reload":500}`} {
		fake.Status.Store(status)
		w.CheckStatus(t.Context(), keatest.State(s).AskStatus(t.Context()), keatest.Discard)
	}
	if got := log.String(); strings.Count(got, "level=WARN") != 1 || strings.Count(got, "Kea answers again") != 1 {
		t.Errorf("want one warning, and its end:\n%s", got)
	}
}
