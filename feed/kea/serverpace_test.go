package kea

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestGlanceLooksAtKea although the next look is due in an hour.
func TestGlanceLooksAtKea(t *testing.T) {
	var looks, asked atomic.Int64
	began := time.Now()
	kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q recordedCommand
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			t.Error(err)
		}
		switch q.Command {
		case "status-get":
			looks.Add(1)
			write(w, http.StatusOK, []response{{Arguments: map[string]any{"pid": 7, "uptime": uptime(began), "reload": uptime(began)}}})
		case "lease6-get-page":
			asked.Add(1)
			write(w, http.StatusOK, []response{{Result: control.ResultEmpty}})
		default:
			write(w, http.StatusOK, []response{{Result: control.ResultUnsupported}})
		}
	}))
	t.Cleanup(kea.Close)
	b := &book{}
	w, _ := follow(t, pages.PageReaderConfig{Kea: keastate.New(keastate.Config{Control: newTestControl(t, control.ControlConfig{URL: kea.URL}), PollInterval: time.Hour})}, b)
	b.complete(t, 1)
	before := looks.Load()
	w.Config.Kea.PollSoon.Raise()
	waittest.Until(t, "a look", func() bool { return looks.Load() == before+1 })
	if asked.Load() != 1 {
		t.Errorf("%d pages", asked.Load())
	}
}

// TestConnectionsOfKeaTell when it may have begun and ended; those that never sent a command do not.
func TestConnectionsOfKeaTell(t *testing.T) {
	l := listen(t)
	s, err := NewServer(ServerConfig{Push: l})
	errtest.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx) }()
	defer func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	told := func(what string) {
		t.Helper()
		select {
		case <-s.kea.PollSoon:
		case <-ctx.Done():
			t.Fatalf("not told of %s", what)
		}
	}
	url := "http://" + l.Addr().String() + "/"
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for range 2 {
		if reply, err := post(ctx, client, url, `{"command":"build-report"}`, nil); err != nil || reply.result != 0 {
			t.Fatal(reply, err)
		}
	}
	told("the first command")
	if response, err := http.Get(url); err == nil { // which closes its connection
		response.Body.Close()
	}
	if len(s.kea.PollSoon) != 0 {
		t.Error("told too often")
	}
	client.CloseIdleConnections()
	told("the end of the connection")
}
