package leasequery

import (
	"bytes"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStrangersAreNamedOnceInAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		s := NewStrangers(slog.New(slog.NewTextHandler(&log, nil)))
		lines := func() int {
			defer log.Reset()
			return strings.Count(log.String(), "\n")
		}
		one := netip.MustParseAddr("2001:db8::1")
		for range 100 {
			s.Asked(one)
		}
		if text := log.String(); !strings.Contains(text, "requestor=2001:db8::1") || !strings.Contains(text, "leasehold relays add") || lines() != 1 {
			t.Errorf("a stranger is named as\n%s", text)
		}
		s.Forget()
		s.Asked(one)
		if n := lines(); n != 1 {
			t.Errorf("named %d times after a change of the policy, want once", n)
		}
		<-time.After(strangerAgain)
		s.Asked(one)
		if n := lines(); n != 1 {
			t.Errorf("named %d times after %v, want once", n, strangerAgain)
		}
		for a := one; time.Since(s.named[one]) < 3*strangerAgain; a = a.Next() { // a flood from made-up addresses
			for range 50 {
				a = a.Next()
				s.Asked(a)
			}
			<-time.After(time.Second)
			if len(s.named) > 500 {
				t.Fatalf("%d are remembered", len(s.named))
			}
		}
		if n := lines(); n > 3*400 {
			t.Errorf("%d lines in three hours", n)
		}
	})
}
