package active

import "time"

// Defaults of Config.
const (
	DefaultMaxSubscriptions = 5000
	DefaultIdleInterval     = 60 * time.Second  // ACTIVE_LQ_IDLE_TIMEOUT (RFC 7653 6.4)
	DefaultDataTimeout      = 120 * time.Second // ACTIVE_LQ_SEND_TIMEOUT (RFC 7653 6.4)
)

// Config enables subscriptions and sets their limits. The zero Config refuses every subscription. A number or duration that is zero or
// negative gets its default.
type Config struct {
	// Enabled allows subscriptions. RFC 7653 9.1 requires subscriptions to be off by default. If Enabled is false, a request for a subscription
	// gets the status NotSupported.
	Enabled bool
	// Insecure allows subscriptions without TLS. RFC 7653 9.1 requires a separate setting for them. If Insecure is false, a requestor that
	// subscribes without TLS gets the status NotAllowed.
	Insecure bool
	// MaxSubscriptions limits the number of concurrent subscriptions. Each subscription needs a separate connection, which does not count
	// toward the server's connection limit. When MaxSubscriptions is reached, a new subscription gets the status QueryTerminated, which makes the
	// requestor try another server.
	MaxSubscriptions int
	// MaxSubscriptionsPerRequestor limits the subscriptions of one requestor. The requestor's entry in the policy can override this limit. Zero
	// means the value of MaxSubscriptions.
	MaxSubscriptionsPerRequestor int
	// IdleInterval is ACTIVE_LQ_IDLE_TIMEOUT: when nothing has changed for this long, a subscription sends a keepalive message.
	IdleInterval time.Duration
	// DataTimeout is ACTIVE_LQ_SEND_TIMEOUT: how long a subscriber may take to read one send buffer. Reading only a part of the buffer does not
	// restart the timeout.
	DataTimeout time.Duration
}

// WithDefaults returns a copy of c with defaults filled in. A number or duration gets its default if it is zero or negative.
func (c Config) WithDefaults() Config {
	if c.MaxSubscriptions <= 0 {
		c.MaxSubscriptions = DefaultMaxSubscriptions
	}
	if c.MaxSubscriptionsPerRequestor <= 0 {
		c.MaxSubscriptionsPerRequestor = c.MaxSubscriptions
	}
	if c.IdleInterval <= 0 {
		c.IdleInterval = DefaultIdleInterval
	}
	if c.DataTimeout <= 0 {
		c.DataTimeout = DefaultDataTimeout
	}
	return c
}
