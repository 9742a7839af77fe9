package keastate

import (
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// NewLinkReader returns a reader of Kea's configuration, for one goroutine. Each input reads the configuration when its resync begins, so that the
// links fit the leases. log gets the warnings about the configuration.
func (s *State) NewLinkReader(log *slog.Logger) control.LinkReader {
	return control.LinkReader{Control: s.Control, File: s.ConfigFile, Family: s.Family, Leases: s.LeaseFile, Logger: log}
}

// Setup returns what NoteSetup was given last, or nil.
func (s *State) Setup() *input.Setup { return s.setup.Load() }

// NoteSetup stores what Kea's configuration says, and logs a new warning.
func (s *State) NoteSetup(setup input.Setup) {
	if before := s.setup.Swap(&setup); setup.Unstored != "" && (before == nil || before.Unstored != setup.Unstored) {
		s.Log.Warn(setup.Unstored)
	}
}

// ReadSetup asks Kea for its configuration, and reads the file if Kea does not answer.
func (s *State) ReadSetup(ctx context.Context) input.Setup {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the agent's start waits meanwhile
	defer cancel()
	kea := s.Control
	if s.ReadFamily(); kea != nil && kea.Identify(ctx) != nil {
		kea = nil
	}
	for _, from := range []control.LinkReader{{Control: kea}, {File: s.ConfigFile, Leases: s.LeaseFile}} {
		from.Family, from.Logger = s.Family, slog.New(slog.DiscardHandler)
		_, _, _ = from.Read(ctx) // the inputs report the error
		if setup := from.Setup(); setup.Known {
			return setup
		}
	}
	return input.Setup{}
}

// ReadIPv4Links returns the links of the DHCPv4 server, from Kea or else from its configuration file, and whether these are all.
func (s *State) ReadIPv4Links(ctx context.Context) (links []binding.Link, all bool) {
	var ipv4 scan.SourceFamily
	ipv4.Set(scan.IPv4)
	for _, from := range []control.LinkReader{{Control: s.Control}, {File: s.ConfigFile}} {
		if from.Family, from.Logger = &ipv4, slog.New(slog.DiscardHandler); len(links) == 0 {
			links, all, _ = from.Read(ctx) // the inputs report the error
		}
	}
	return links, all
}

// NoteUnknownSubnet has Kea's configuration read again, because a lease is in a subnet that it lacked. Kea can get subnets without a reload.
func (s *State) NoteUnknownSubnet() {
	if s.Control != nil {
		s.Control.UnknownSubnet()
		s.PollSoon.Raise()
	}
}
