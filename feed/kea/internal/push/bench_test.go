package push_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// BenchmarkPush is requests a second with one lease each on one connection, as Kea sends them, down to a sink that acknowledges at
// once; plain is net/http alone with the same request and an answer of the same length.
func BenchmarkPush(b *testing.B) {
	body := keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil)
	run := func(b *testing.B, client *http.Client, url string) {
		b.ReportAllocs()
		for b.Loop() {
			response, err := client.Post(url, "application/json", strings.NewReader(body))
			errtest.Must(b, err)
			if _, err := io.Copy(io.Discard, response.Body); err != nil {
				b.Fatal(err)
			}
			response.Body.Close()
		}
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
	}
	b.Run("leasehold", func(b *testing.B) {
		r := keatest.Start(b, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
		run(b, r.Client, r.URL)
	})
	b.Run("plain", func(b *testing.B) {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			keatest.Respond(w, http.StatusOK, []keatest.Response{{Text: "Bulk apply of 1 IPv6 leases completed."}})
		}))
		defer s.Close()
		run(b, s.Client(), s.URL)
	})
}
