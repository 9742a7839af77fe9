package keatest

import (
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/push"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/internal/test/fieldtest"
)

// The parts of a Server, and the settings that only tests change.
var (
	Config   = fieldtest.Reader[kea.Server, kea.ServerConfig]("config")
	State    = fieldtest.Reader[kea.Server, *keastate.State]("kea")
	Reporter = fieldtest.Reader[kea.Server, *input.Reporter]("report")
	Receiver = fieldtest.Reader[kea.Server, *push.Receiver]("pushes")
	Sender   = fieldtest.Reader[kea.Server, *sender.Sender]("sender")

	clockIn      = fieldtest.Of[kea.ServerConfig, func() time.Time]("now")
	PollInterval = fieldtest.Of[kea.ServerConfig, time.Duration]("pollInterval")
)

// WithClock returns the configuration of a Server that takes the time from now.
func WithClock(config kea.ServerConfig, now func() time.Time) kea.ServerConfig {
	*clockIn(&config) = now
	return config
}
