package leasequery

import (
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Rate limits for logging unknown requestors. They also limit the remembered addresses to about four hundred.
const (
	strangerAgain = time.Hour        // minimum time between two log lines about one address
	strangerEvery = 10 * time.Second // average time between log lines, over all addresses
	strangerBurst = 20               // burst size, in log lines
)

// Strangers logs rate-limited warnings about requestors that are not in the policy. Most of them are relays that the operator forgot to
// configure. Without the warning, the operator would not notice the mistake. Create one with NewStrangers. It is safe for concurrent use.
type Strangers struct {
	log func(from netip.Addr)

	mu    sync.Mutex
	lines *rate.Limiter
	named map[netip.Addr]time.Time // when each address was last logged
}

// NewStrangers returns a Strangers, which logs warnings about requestors that are not in the policy.
func NewStrangers(log *slog.Logger) *Strangers {
	return newStrangers(func(from netip.Addr) {
		log.Warn("refused a requestor that is not in the configuration; if it is yours, run: leasehold relays add NAME ADDRESS",
			"requestor", from.String(), "prefix", netip.PrefixFrom(from.WithZone(""), from.BitLen()).String())
	})
}

// NewWarning is like NewStrangers, with the same rate limits, but logs the given warning. The argument key is the name of the log attribute
// that holds the source address.
func NewWarning(log *slog.Logger, warning, key string) *Strangers {
	return newStrangers(func(from netip.Addr) { log.Warn(warning, key, from.String()) })
}

func newStrangers(log func(netip.Addr)) *Strangers {
	return &Strangers{log: log, lines: rate.NewLimiter(rate.Every(strangerEvery), strangerBurst), named: map[netip.Addr]time.Time{}}
}

// Asked logs a warning about a query from an unknown address, at most once an hour for each address. Asked never blocks, so during a flood
// of queries some addresses are not logged.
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

// Forget clears the list of logged addresses, so that each can be logged again. Call it after the policy changes, to show the operator
// which requestors are still unknown.
func (s *Strangers) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.named)
}
