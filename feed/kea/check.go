package kea

import (
	"context"
	"log/slog"
	"slices"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/fsm/binding"
)

// CheckLeases checks that Kea is configured to write the given lease file. The arguments are the paths of the lease file and of Kea's
// configuration file. If Kea does not write that lease file, the error wraps ErrOrphan and names both files. Any other error means that the
// configuration cannot be read.
func CheckLeases(leases, keaConfig string) error {
	text, err := keaconfig.OpenConfig(keaConfig)
	if err != nil {
		return err
	}
	text.Want = keastate.FamilyOfFile(leases)
	return keaconfig.ReadDatabase(text).CheckFile(leases)
}

// ErrOrphan is wrapped when the source follows a lease file that Kea does not write. Such a file is out of date.
var ErrOrphan = keaconfig.ErrOrphan

// ReadConfig reads the links that a Kea configuration file describes: see keaconfig.ReadConfig.
func ReadConfig(path string) ([]binding.Link, []keaconfig.Warning, error) {
	return keaconfig.ReadConfig(path)
}

// OnlyLinks is a text for the operator. It describes the effect when ReadConfig returns both links and an error, because an included file cannot be read.
const OnlyLinks = keaconfig.OnlyLinks

// ErrNoUpdates means that the source expects lease updates from Kea's HA hook, but Kea's configuration has "send-lease-updates": false.
var ErrNoUpdates = control.ErrNoUpdates

// CheckPush returns ErrNoUpdates if Kea's HA hook is configured to send no lease updates. It asks Kea for the configuration, and reads the file
// keaConfig if Kea does not answer. The argument kea may be nil, and keaConfig may be empty. If the configuration cannot be read, CheckPush
// returns nil.
func CheckPush(ctx context.Context, kea *Control, keaConfig string) error {
	for _, from := range []control.LinkReader{{Control: kea}, {File: keaConfig}} {
		from.Logger = slog.New(slog.DiscardHandler)
		if _, known, _ := from.Read(ctx); from.NoUpdates {
			return ErrNoUpdates
		} else if known {
			break
		}
	}
	return nil
}

// FindWarnings returns the warnings that a Server would report about Kea's settings, and about skipped parts of Kea's configuration. It returns
// nothing if Kea's configuration cannot be read. Of config, it uses only the fields Leases, KeaConfig, Control and IPv4.
func FindWarnings(ctx context.Context, config ServerConfig) []string {
	s := newState(config).ReadSetup(ctx)
	return slices.DeleteFunc([]string{s.Unstored, s.NoRelayData, s.Skipped}, func(text string) bool { return text == "" })
}
