package starttls_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// A running node warns before its certificate and the requestors' authority end, and when they have ended.
func TestRunWarnsBeforeTheEnd(t *testing.T) {
	const day = 24 * time.Hour
	const year = 365 * day
	for before, want := range map[time.Duration][2]string{
		30 * day: {"level=WARN msg=\"the TLS certificate ends within 30 days", "authority of requestors ends within 30 days"},
		7 * day:  {"level=ERROR msg=\"the TLS certificate ends within 7 days", "authority of requestors ends within 7 days"},
		0:        {"level=ERROR msg=\"the TLS certificate has expired", "authority of requestors has expired"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFolder(t)
			ca, pair, err := authority.New("test", year)
			errtest.Must(t, err)
			f.ca = ca
			f.write("ca.pem", pair.Certificate)
			f.issue("node", authority.Order{Usage: authority.Server, Names: []string{"node.example"}, Valid: year})
			<-time.After(year - before - time.Minute)
			var log bytes.Buffer
			c, err := starttls.Load(f.files(), slog.New(slog.NewTextHandler(&log, nil)), nil)
			errtest.Must(t, err)
			for _, text := range want {
				if strings.Contains(log.String(), text) {
					t.Errorf("%q is said too early:\n%s", text, &log)
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			if err := c.Run(ctx); err != nil {
				t.Error(err)
			}
			for _, text := range want {
				if n := strings.Count(log.String(), text); n != 1 {
					t.Errorf("%v before the end %q is said %d times, want once:\n%s", before, text, n, &log)
				}
			}
		})
	}
}
