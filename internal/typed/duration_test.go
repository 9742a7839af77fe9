package typed

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{"3d": 72 * time.Hour, "72h": 72 * time.Hour, "0": 0, "0d": 0, "65535d": 65535 * 24 * time.Hour} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "3", "d", "-1d", "1.5d", "1h3d", "65536d"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q is read as %v", text, got)
		}
	}
}
