package health

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestOnlyTheVoterProbeWaitsForAVote(t *testing.T) {
	for _, tc := range []struct {
		path    string
		reasons []string
		awaits  bool
		want    int
	}{{"/readyz", nil, true, 200}, {"/readyz/voter", nil, true, 503}, {"/readyz/voter", nil, false, 200}, {"/readyz/voter", []string{"stale"}, false, 503}} {
		s, w := New(func() []string { return tc.reasons }, nil, prometheus.NewRegistry(), nil), httptest.NewRecorder()
		s.ServeVoter(func() bool { return tc.awaits })
		if s.mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, tc.path, nil)); w.Code != tc.want {
			t.Errorf("%+v: %d %s", tc, w.Code, w.Body)
		}
	}
}
