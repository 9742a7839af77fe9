// Command leasehold is a clustered DHCP leasequery server and its tools. It runs a node, a trial cluster on one machine, a
// requestor, or the agents beside DHCP servers. It also has commands for administration (status, sources, members, snapshot,
// recover). This command is the only place that combines all parts of the project.
package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
)

// version is set by `make build`, which takes it from git.
var version string

// builtVersion returns the version that leasehold prints. A binary that was built without make, as by `go install`, gets the version from
// Go's build information.
func builtVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
		return cmp.Or(version, info.Main.Version, "development")
	}
	return cmp.Or(version, "development")
}

func main() {
	root := newRoot(builtVersion())
	allowSwitchesFirst(root)
	stopSignals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) && !daemon.Reloading(root, os.Args[1:]) { // nohup ignores SIGHUP
		stopSignals = append(stopSignals, syscall.SIGHUP) // the terminal is gone: stop in order, and leave no node behind
	}
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals...)
	err := checkCommand(root, os.Args[1:])
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	stop()
	var status cli.ExitStatus
	switch {
	case err == nil:
	case errors.As(err, &status):
		if status.Message != "" {
			daemon.Complain(status.Message)
		}
		os.Exit(status.Code)
	default:
		daemon.Complain(err.Error())
		os.Exit(1)
	}
}
