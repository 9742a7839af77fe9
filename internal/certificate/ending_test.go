package certificate

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestWarningsBeforeTheEnd(t *testing.T) {
	var w EndWarnings
	end := time.Date(2027, 1, 31, 0, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		before time.Duration
		want   Ending
	}{{40 * 24 * time.Hour, Far}, {30 * 24 * time.Hour, WithinMonth}, {29 * 24 * time.Hour, Far}, {7 * 24 * time.Hour, WithinWeek}, {167 * time.Hour, Far}, {5 * 24 * time.Hour, WithinWeek},
		{0, Ended}, {-time.Hour, Far}, {-25 * time.Hour, Ended}} {
		if _, got := w.Due(lasting(365*day, end), end.Add(-tc.before)); got != tc.want {
			t.Errorf("%v before the end: stage %d, want %d", tc.before, got, tc.want)
		}
	}
	_, renewed := w.Due(lasting(365*day, end.AddDate(1, 0, 0)), end)
	_, later := w.Due(lasting(365*day, end.AddDate(2, 0, 0)), end.AddDate(2, 0, -20))
	if renewed != Far || later != WithinMonth {
		t.Error("a new certificate begins with the warnings of the old one")
	}
}

const day = 24 * time.Hour

func lasting(lifetime time.Duration, end time.Time) []*x509.Certificate {
	return []*x509.Certificate{{NotBefore: end.Add(-lifetime), NotAfter: end}}
}

func TestShortLivedCertificatesWarnInTheirLastQuarter(t *testing.T) {
	for _, tc := range []struct {
		lifetime, left time.Duration
		want           Ending
	}{{day, day, Far}, {day, 7 * time.Hour, Far}, {day, 6 * time.Hour, WithinWeek}, {day, 0, Ended}, {90 * day, 29 * day, Far}, {90 * day, 22 * day, WithinMonth}} {
		if got := Stage(tc.lifetime, tc.left); got != tc.want {
			t.Errorf("%v of %v left: stage %d, want %d", tc.left, tc.lifetime, got, tc.want)
		}
	}
	now := time.Now()
	chain := append(lasting(day, now.Add(day)), lasting(365*day, now.Add(20*day))...)
	if urgent, stage := new(EndWarnings).Due(chain, now); urgent != chain[1] || stage != WithinMonth {
		t.Errorf("stage %d: a fresh certificate that ends first hides the end of its authority", stage)
	}
}
