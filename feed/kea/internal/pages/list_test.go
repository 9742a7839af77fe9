package pages_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// recordedKea answers with a recording of lease6-get-page.
func recordedKea(t *testing.T, folder string) http.Handler {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(folder, "lease6-get-page.jsonl"))
	errtest.Must(t, err)
	pages := map[string]json.RawMessage{}
	for line := range bytes.Lines(text) {
		var p struct {
			Request  keatest.RecordedCommand
			Response json.RawMessage
		}
		errtest.Must(t, json.Unmarshal(line, &p))
		pages[fmt.Sprint(p.Request.Arguments["from"])] = p.Response
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c keatest.RecordedCommand
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil || r.Method != http.MethodPost || r.URL.Path != "/" ||
			r.Header.Get("Content-Type") != "application/json" || len(c.Service) != 1 || c.Service[0] != "dhcp6" || r.ContentLength <= 0 {
			http.Error(w, "bad request", http.StatusBadRequest)
			return
		}
		switch page := pages[fmt.Sprint(c.Arguments["from"])]; {
		case c.Command == "lease6-get-page" && page != nil && c.Arguments["limit"] == 100.0:
			fmt.Fprintf(w, "[ %s ]", page)
		case c.Command == "config-get":
			w.WriteHeader(http.StatusForbidden)
			io.WriteString(w, `{"result": 403, "text": "Forbidden"}`)
		default:
			io.WriteString(w, `[ { "result": 2, "text": "not supported" } ]`)
		}
	})
}

func TestWalkOfRecordedPages(t *testing.T) {
	for _, s := range keatest.Samples {
		server := httptest.NewServer(recordedKea(t, s.Folder))
		defer server.Close()
		b := &keatest.Book{}
		config := pages.PageReaderConfig{Kea: keastate.New(keastate.Config{Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL}), ConfigFile: filepath.Join(s.Folder, "kea.conf")}), Page: 100}
		_, _ = keatest.Follow(t, config, b)
		want := map[string]string{}
		for _, text := range keatest.PageObjects(t, filepath.Join(s.Folder, "lease6-get-page.jsonl")) {
			var l keatest.PageLease
			errtest.Must(t, json.Unmarshal(text, &l))
			want[l.Address] = l.Summary()
		}
		got := b.Complete(t, 1)
		if len(want) < 500 || len(got) != len(want) {
			t.Errorf("%s: %d leases, want %d", s.Folder, len(got), len(want))
		}
		for a := range want {
			if got[a] != want[a] {
				t.Errorf("%s: %s\n got %s\nwant %s", s.Folder, a, got[a], want[a])
			}
		}
		if !b.Linked || len(b.Links) < 3 {
			t.Errorf("%s: the configuration file is not read in place of config-get: %d links", s.Folder, len(b.Links))
		}
		if skew, measured := config.Kea.Control.Skew(); !measured || skew.Abs() > 10*time.Second {
			t.Errorf("skew %v, measured %v", skew, measured)
		}
	}
}

func TestPageWithBadLeases(t *testing.T) {
	var p control.Page
	text := `{"count":3,"leases":[` + keatest.LeaseText + `,{"ip-address":"2001:db8::7","iaid":-1},` + strings.Replace(keatest.LeaseText, "a100", "a101", 1) + `]}`
	errtest.Must(t, p.Read([]byte(text), "lease6-get-page from start"))
	if len(p.Rows) != 2 || len(p.Bad) != 1 || p.Cursor != "2001:db8:a101::" {
		t.Fatalf("%d rows, bad %v, cursor %q", len(p.Rows), p.Bad, p.Cursor)
	}
	const want = "lease6-get-page from start: lease 2 2001:db8::7: field iaid: "
	if got := p.Bad[0].Error(); !strings.HasPrefix(got, want) || !errors.Is(p.Bad[0], scan.ErrNumber) {
		t.Errorf("error %q, want %q…", got, want)
	}
	if err := p.Read([]byte(`{"leases":[{}]}`), "x"); !errors.Is(err, control.ErrReply) {
		t.Errorf("a page without cursor: %v", err)
	}
}

func TestCircle(t *testing.T) {
	for _, tc := range []struct {
		tail, round int // cursors before the circle, and in it; 0: there is none
	}{{0, 1}, {0, 2}, {1, 1}, {3, 7}, {100, 1}, {100, 33}, {1000, 0}} {
		c, last, steps := pages.NewCycleDetector(), control.FirstPage, 0
		for ; steps < 1000; steps++ {
			n := steps
			if tc.round > 0 && n >= tc.tail {
				n = tc.tail + (n-tc.tail)%tc.round
			}
			next := fmt.Sprint(n)
			if !c.Advance(last, next) {
				break
			}
			last = next
		}
		if noticed := steps < 1000; noticed != (tc.round > 0) || steps > 4*(tc.tail+tc.round)+4 {
			t.Errorf("%+v: %d steps", tc, steps)
		}
	}
}

func TestWalkInACircle(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !strings.Contains(string(body), "lease6-get-page") {
			io.WriteString(w, `{"result":2}`)
			return
		}
		n := asked.Add(1) % 3
		fmt.Fprintf(w, `{"result":0,"arguments":{"leases":[%s]}}`, strings.Replace(keatest.LeaseText, "2001:db8:a100::", fmt.Sprintf("2001:db8:a10%d::", n), 1))
	}))
	defer server.Close()
	b := &keatest.Book{}
	w, _ := keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, control.ControlConfig{URL: server.URL})), Page: 1}, b)
	waittest.Until(t, "trouble tells of the circle", func() bool { return strings.Contains(w.Problems().Trouble(), "pages repeat") })
	if keatest.Get(b, func() int { return b.Ends }) != 0 {
		t.Error("the statement ended")
	}
}
