package active

import "time"

// Defaults of Config.
const (
	DefaultMaxSubscriptions = 100
	DefaultIdleInterval     = 60 * time.Second  // ACTIVE_LQ_IDLE_TIMEOUT (RFC 7653 6.4)
	DefaultDataTimeout      = 120 * time.Second // ACTIVE_LQ_SEND_TIMEOUT (RFC 7653 6.4)
)

// Config enables subscriptions and sets their limits. The zero Config refuses every subscription. A number or duration that is zero or
// negative gets its default.
type Config struct {
	// Enabled allows subscriptions. RFC 7653 9.1 requires them to be off until they are configured. If it is false, a subscription gets the
	// status NotSupported.
	Enabled bool
	// Insecure allows subscriptions without TLS, for which RFC 7653 9.1 requires a separate setting. If it is false, a requestor without TLS
	// gets the status NotAllowed.
	Insecure bool
	// MaxSubscriptions limits the number of concurrent subscriptions. Each needs a separate connection, which also counts toward the limit of
	// connections. Above the limit a requestor gets QueryTerminated, because another server may still accept it.
	MaxSubscriptions int
	// MaxSubscriptionsPerRequestor limits the subscriptions of one requestor. The requestor's stanza in the policy can override it. Zero means
	// MaxSubscriptions.
	MaxSubscriptionsPerRequestor int
	// IdleInterval is ACTIVE_LQ_IDLE_TIMEOUT: when nothing has changed for this long, a subscription sends a keepalive message.
	IdleInterval time.Duration
	// DataTimeout is ACTIVE_LQ_SEND_TIMEOUT: how long a subscriber may take to read one send buffer. Reading only a part of the buffer does not
	// restart the timeout.
	DataTimeout time.Duration
}

// WithDefaults returns a copy of c in which every number or duration that is zero or negative has its default.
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
