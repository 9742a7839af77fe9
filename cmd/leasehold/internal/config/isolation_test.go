package config

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestMaxIsolationFollowsAChosenStaleness(t *testing.T) {
	for read, want := range map[string]time.Duration{
		"{hold: 1s}":           24 * time.Hour,
		"{max_staleness: 20s}": 20 * time.Second,
		"{max_staleness: 20s, max_isolation: 1h}": time.Hour,
		"{max_isolation: 0}":                      0,
	} {
		cfg, _, err := Parse("node.yaml", []byte("name: a\ndata_dir: /data\nread: "+read), nil)
		errtest.Must(t, err)
		if cfg.Read.MaxIsolation != want {
			t.Errorf("%s: %v, want %v", read, cfg.Read.MaxIsolation, want)
		}
	}
}
