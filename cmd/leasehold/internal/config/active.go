package config

import (
	"time"

	"github.com/leasehold/leasehold/protocol/active"
)

// The lowest timeouts that RFC 7653 6.4 recommends. They are also the defaults.
const (
	activeReceiveTimeout = 120 * time.Second // ACTIVE_LQ_RCV_TIMEOUT
	activeSendTimeout    = active.DefaultDataTimeout
	activeIdleTimeout    = active.DefaultIdleInterval
)

// Active configures active leasequery (RFC 7653), with which requestors subscribe to changes.
type Active struct {
	Enabled  bool `yaml:"enabled" reload:"start"`
	Insecure bool `yaml:"insecure" reload:"start"` // also allow subscriptions without TLS (RFC 7653 9.1)
	// MaxSubscriptions limits the subscriptions that this node serves at the same time.
	MaxSubscriptions             int `yaml:"max_subscriptions" range:"1,1000000" reload:"now"`
	MaxSubscriptionsPerRequestor int `yaml:"max_subscriptions_per_requestor" range:"0,1000000" zero:"no limit of its own" reload:"now"`
	// IdleInterval is the longest time between two messages to a subscriber (ACTIVE_LQ_IDLE_TIMEOUT).
	IdleInterval time.Duration `yaml:"idle_interval" range:">0" reload:"now"`
	// DataTimeout closes the connection of a subscriber that reads nothing for this long (ACTIVE_LQ_SEND_TIMEOUT).
	DataTimeout time.Duration `yaml:"data_timeout" range:">0" reload:"now"`
	// CatchUp is how long ended bindings are kept, so that a subscriber can get the changes that it missed. The value is used only when the
	// cluster is created.
	CatchUp time.Duration `yaml:"catch_up" range:"1s,24h" reload:"founding"`
	// Sensitive lists the codes of options that are not sent to subscribers, in addition to Config.Sensitive.
	Sensitive []uint16 `yaml:"sensitive_options" reload:"now" null:"list codes, or write []"`
}

// checkActive warns of timeouts that RFC 7653 does not recommend, and of settings with which no requestor can subscribe.
func (c *checker) checkActive(cfg *Config) {
	a := &cfg.Active
	switch d := a.IdleInterval; {
	case d < activeIdleTimeout:
		c.warnf("active.idle_interval", "%v is below the %v of RFC 7653 6.4 (ACTIVE_LQ_IDLE_TIMEOUT)", d, activeIdleTimeout)
	case d >= activeReceiveTimeout:
		c.warnf("active.idle_interval", "%v: relays that receive nothing for %v (RFC 7653 6.4, ACTIVE_LQ_RCV_TIMEOUT) close the connection", d, activeReceiveTimeout)
	}
	if d := a.DataTimeout; d < activeSendTimeout {
		c.warnf("active.data_timeout", "%v is below the %v of RFC 7653 6.4 (ACTIVE_LQ_SEND_TIMEOUT)", d, activeSendTimeout)
	}
	if !a.Enabled {
		return
	}
	switch {
	case cfg.TLS.Mode == TLSOff && !a.Insecure:
		c.warnf("active.enabled", "every subscription is refused with NotAllowed: tls.mode is off, and active.insecure, which allows subscriptions without TLS, is not set")
	case cfg.TLS.Mode == TLSRequired && a.Insecure:
		c.warnf("active.insecure", "has no effect: with tls.mode required, TCP queries without TLS are not answered")
	}
}
