package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed/kea"
)

// checkDatabases connects to the SQL database of each Kea source as the agent does, and returns what keeps the agent from reading it. A cure stands
// on lines of its own, so that its SQL can be copied.
func checkDatabases(ctx context.Context, cfg *config.Feeder) (refused, warnings []config.Problem) {
	for i, c := range cfg.Sources {
		if c.Kea == nil || c.Kea.Database.URL == "" {
			continue
		}
		key := fmt.Sprintf("sources[%d].kea.database", i)
		warning, err := checkDatabase(ctx, c.Kea)
		if warning != "" {
			warnings = append(warnings, config.Problem{Key: key, Text: warning})
		}
		needs, unprepared := errors.AsType[kea.DatabaseSetupError](err)
		for _, n := range needs {
			refused = append(refused, config.Problem{Key: key, Text: n.Problem + ":" + strings.ReplaceAll("\n"+n.Cure, "\n", "\n    ")})
		}
		if err != nil && !unprepared {
			refused = append(refused, config.Problem{Key: key, Text: strings.Join(strings.Fields(err.Error()), " ")})
		}
	}
	return refused, warnings
}

func checkDatabase(ctx context.Context, c *config.Kea) (warning string, err error) {
	k := kea.ServerConfig{Database: c.Database.Convert(), KeaConfig: c.Config, IPv4: c.IPv4}
	if c.Control.URL != "" {
		if k.Control, err = newControl(&c.Control, nil, nil); err != nil {
			return "", err
		}
		defer k.Control.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return kea.CheckDatabase(ctx, k)
}
