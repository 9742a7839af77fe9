package leasequery

import (
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Limits for logging unknown requestors, and so for how many of them are remembered: about four hundred.
const (
	strangerAgain = time.Hour        // until the same one is logged again
	strangerEvery = 10 * time.Second // for each line, about any of them
	strangerBurst = 20               // lines at once
)

// Strangers logs requestors that ask but are not in the policy: mostly relays that the operator forgot to configure, and nothing else would
// show them. Make one with NewStrangers. Any number of goroutines may use it.
type Strangers struct {
	log func(from netip.Addr)

	mu    sync.Mutex
	lines *rate.Limiter
	named map[netip.Addr]time.Time // when it was named last
}

// NewStrangers makes a Strangers, which logs requestors that the policy does not know.
func NewStrangers(log *slog.Logger) *Strangers {
	return newStrangers(func(from netip.Addr) {
		log.Warn("refused a requestor that is not in the configuration; if it is yours, run: leasehold relays add NAME ADDRESS",
			"requestor", from.String(), "prefix", netip.PrefixFrom(from.WithZone(""), from.BitLen()).String())
	})
}

// NewWarning makes a Strangers that logs another warning within the same limits, with the address under key.
func NewWarning(log *slog.Logger, warning, key string) *Strangers {
	return newStrangers(func(from netip.Addr) { log.Warn(warning, key, from.String()) })
}

func newStrangers(log func(netip.Addr)) *Strangers {
	return &Strangers{log: log, lines: rate.NewLimiter(rate.Every(strangerEvery), strangerBurst), named: map[netip.Addr]time.Time{}}
}

// Asked records that a requestor which the policy does not know has asked from the address, and logs it at most once an hour. It never
// waits: in a flood it ignores some.
func (s *Strangers) Asked(from netip.Addr) {
	if !s.mu.TryLock() {
		return
	}
	defer s.mu.Unlock()
	now := time.Now()
	if last, ok := s.named[from]; ok && now.Sub(last) < strangerAgain || !s.lines.AllowN(now, 1) {
		return
	}
	for a, last := range s.named {
		if now.Sub(last) >= strangerAgain {
			delete(s.named, a)
		}
	}
	s.named[from] = now
	s.log(from)
}

// Forget allows every unknown requestor to be logged again: after a change of the policy the operator wants to know which are still
// unknown.
func (s *Strangers) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.named)
}
