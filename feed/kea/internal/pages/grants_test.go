package pages

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// countingKea is a kea-dhcp4 of a pair that lists no leases, and whose statistics the test sets.
type countingKea struct {
	granted, assigned atomic.Int64
	forbidden         bool // its statistics are
}

func (k *countingKea) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c struct{ Command string }
	_ = json.NewDecoder(r.Body).Decode(&c) // no command is an unsupported one
	switch {
	case strings.HasPrefix(c.Command, "statistic-get") && k.forbidden:
		http.Error(w, `{"result": 403, "text": "Forbidden"}`, http.StatusForbidden)
	case strings.HasPrefix(c.Command, "statistic-get"):
		fmt.Fprintf(w, `[{"result": 0, "arguments": {"cumulative-assigned-addresses": [[%d, "t"]], "subnet[1].assigned-addresses": [[%d, "t"]]}}]`,
			k.granted.Load(), k.assigned.Load())
	case c.Command == "ha-heartbeat":
		fmt.Fprint(w, `[{"result": 0, "arguments": {"state": "hot-standby"}}]`)
	case c.Command == "lease4-get-page":
		fmt.Fprint(w, `[{"result": 3, "arguments": {"leases": [], "count": 0}}]`)
	default:
		fmt.Fprint(w, `[{"result": 2, "text": "not supported"}]`)
	}
}

// listed returns a reader that has made one resync.
func (k *countingKea) listed(t *testing.T, pushes bool) *PageReader {
	t.Helper()
	server := httptest.NewServer(k)
	t.Cleanup(server.Close)
	c, err := control.NewControl(control.ControlConfig{URL: server.URL})
	errtest.Must(t, err)
	c.Family.Set(scan.IPv4)
	w := NewPageReader(PageReaderConfig{Kea: keastate.New(keastate.Config{Control: c}), Roles: input.Roles{Pusher: pushes}, Lag: time.Millisecond})
	list(t, w)
	return w
}

func list(t *testing.T, w *PageReader) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := w.Resync(ctx, "a test", func(_ context.Context, c input.Message) error {
		if receipt, ok := c.(input.ReceiptRequest); ok {
			done := make(chan struct{})
			close(done)
			receipt <- done
		}
		return nil
	})
	if err != nil {
		t.Fatal(err, w.Problems().Trouble())
	}
}

func missing(w *PageReader) bool { return len(w.Problems().MissingLeases()) > 0 }

func TestGrantWithoutPush(t *testing.T) {
	k := &countingKea{}
	w := k.listed(t, true)
	look := func(what string, want bool) {
		t.Helper()
		if w.grantTimer() == nil {
			t.Fatalf("%s: Kea is not asked", what)
		}
		if due := w.checkGrants(t.Context()); due != want || missing(w) != want {
			t.Fatalf("%s: due %v, missing %v", what, due, missing(w))
		}
	}
	look("idle", false)
	k.granted.Add(1)
	look("the push is on its way", false)
	w.Config.Report.Pushed.Add(1)
	look("it has come", false)
	look("idle again", false)
	k.granted.Add(1)
	look("the first look", false)
	look("the second look", true)
	list(t, w)
	look("after the list", false)
}

func TestGrantOfThePartner(t *testing.T) {
	k := &countingKea{}
	w := k.listed(t, false)
	if w.checkGrants(t.Context()); missing(w) {
		t.Error("an idle Kea misses leases")
	}
	k.assigned.Add(1)
	if w.checkGrants(t.Context()); !missing(w) {
		t.Error("the partner's lease is not noticed")
	}
}

func TestGrantsWithoutStatistics(t *testing.T) {
	k := &countingKea{forbidden: true}
	if w := k.listed(t, false); !missing(w) || !strings.Contains(w.Problems().Notice(), noGrants.Text) {
		t.Errorf("lists alone: missing %v, %q", missing(w), w.Problems().Notice())
	}
	if w := k.listed(t, true); missing(w) {
		t.Error("with pushes, leases are missing")
	}
}

func TestNoGuessWhileLooksCome(t *testing.T) {
	w, looks := (&countingKea{}).listed(t, false), true
	w.Config.Looks = func() bool { return looks }
	if list(t, w); missing(w) || w.grantTimer() != nil {
		t.Errorf("with looks: %v", w.Problems())
	}
	if looks = false; !missing(w) {
		t.Error("a cluster that sends no Look is not told that leases may be missing")
	}
}
