package certificate

import (
	"crypto/x509"
	"strings"
	"sync"
	"time"
)

// Soon is how long before the end of a certificate people are asked to renew it, at the earliest.
const Soon = 30 * 24 * time.Hour

// How long before the end the log says it again, at the earliest, and how often it repeats that from then on.
const (
	lastWarning = 7 * 24 * time.Hour
	repeatEvery = 24 * time.Hour
)

// ClusterAuthority ends the common name of an authority that `leasehold tls cluster-ca` has made. The cluster's name stands before it.
const ClusterAuthority = " cluster authority"

// MadeByLeasehold reports whether `leasehold tls` has made a certificate of the cluster, and so can renew it.
func MadeByLeasehold(c *x509.Certificate) bool {
	return strings.HasSuffix(c.Issuer.CommonName, ClusterAuthority)
}

// Ending is how near the end of a certificate is.
type Ending uint8

// The stages of an ending.
const (
	Far         Ending = iota // or the log has said it already
	WithinMonth               // 30 days
	WithinWeek
	Ended
)

// Stage returns how near the end is of a certificate that has the time left. It is Far before the last quarter of the lifetime:
// authorities that renew automatically give hours or days, and renew after about two thirds.
func Stage(lifetime, left time.Duration) Ending {
	switch {
	case left <= 0:
		return Ended
	case left > min(Soon, lifetime/4):
		return Far
	case left <= lastWarning:
		return WithinWeek
	}
	return WithinMonth
}

// Lifetime returns for how long a certificate is valid in all.
func Lifetime(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }

// EndWarnings remembers what the log has said about the end of a certificate. The zero value is ready for use.
type EndWarnings struct {
	mu    sync.Mutex
	end   time.Time // which end it was about
	stage Ending
	last  time.Time
}

// Due returns the most urgent certificate of a list that is not empty, and what the log is to say of it now; Far for nothing. Of two that
// end together it returns the later in the list: in a chain that is the authority, which must be renewed first.
func (w *EndWarnings) Due(list []*x509.Certificate, now time.Time) (urgent *x509.Certificate, stage Ending) {
	for _, c := range list {
		if s := Stage(Lifetime(c), c.NotAfter.Sub(now)); urgent == nil || s > stage || s == stage && !c.NotAfter.After(urgent.NotAfter) {
			urgent, stage = c, s
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if urgent.NotAfter.Equal(w.end) && stage == w.stage && (stage < WithinWeek || now.Sub(w.last) < repeatEvery) {
		return urgent, Far
	}
	w.end, w.stage, w.last = urgent.NotAfter, stage, now
	return urgent, stage
}
