package kea

import (
	"context"
	"strings"

	"github.com/leasehold/leasehold/feed/kea/internal/database"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// DatabaseConfig says where Kea's SQL database is, and how to log in. Its zero value means that the source does not read one.
type DatabaseConfig = database.Config

// DatabaseSetupError lists the settings and rights that a database server lacks. Each has a Problem, and a Cure with one line for each step.
type DatabaseSetupError = sqllog.SetupError

// CheckDatabase connects to config.Database as a Server would, up to the first event of the log. It uses only that field, KeaConfig, Control and
// IPv4. The error has a DatabaseSetupError if the operator must prepare the database. warning is set if Kea may use another server, or if
// the server has a setting or a version that should be changed.
func CheckDatabase(ctx context.Context, config ServerConfig) (warning string, err error) {
	kea := newState(config)
	in := database.NewInput(config.Database, kea, input.NewReporter(kea.Log, kea.Now), input.Roles{Journal: true}, new(database.Past))
	warning, err = in.Check(ctx)
	return strings.Trim(in.CompareHosts()+"; "+warning, "; "), err
}
