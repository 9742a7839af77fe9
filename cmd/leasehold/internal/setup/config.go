package setup

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// ConfigCommand returns the command `leasehold config`.
func ConfigCommand() *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "Check and protect configuration files, and print the reference"}
	var sets []string
	var feeder, routes bool
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Report every error in a configuration file",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			signal.Reset(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP) // there is nothing to clean up, and reading a pipe can take forever
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			findSets := func(command string) []string {
				if len(sets) > 0 {
					return sets
				}
				return cli.FindSets(command, args[0])
			}
			var warnings []config.Problem
			if feeder {
				_, warnings, err = agent.CheckConfig(cmd.Context(), args[0], findSets("feed"))
			} else if routes {
				_, warnings, err = config.LoadRoutes(args[0], findSets("routes"))
			} else {
				var c config.Config
				c, warnings, err = config.Load(args[0], findSets("server"))
				warnings = append(warnings, c.Certificates(time.Now())...)
				warnings = append(warnings, c.KeaConflicts("/")...)
			}
			for _, w := range warnings {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: warning: %s\n", args[0], terminal.Lines(w.String()))
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: good\n", args[0])
			return err
		},
	}
	check.Flags().StringArrayVar(&sets, "set", nil, "override a key of the file: key=value (default: those of the process that runs with FILE)")
	check.Flags().BoolVar(&feeder, "feed", false, "the file is that of an agent, for leasehold feed")
	check.Flags().BoolVar(&routes, "routes", false, "the file is that of a router, for leasehold routes")
	check.MarkFlagsMutuallyExclusive("feed", "routes")
	reference := &cobra.Command{
		Use:   "reference",
		Short: "Print the commented reference configuration",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			text := config.Reference()
			if feeder {
				text = config.FeederReference()
			} else if routes {
				text = config.RoutesReference()
			}
			_, err := cmd.OutOrStdout().Write(text)
			return err
		},
	}
	reference.Flags().BoolVar(&feeder, "feed", false, "print the reference of an agent, for leasehold feed")
	reference.Flags().BoolVar(&routes, "routes", false, "print the reference of a router, for leasehold routes")
	reference.MarkFlagsMutuallyExclusive("feed", "routes")
	c.AddCommand(check, reference, configProtectCommand())
	return c
}
