package main

import (
	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/doctor"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/events"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/export"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/find"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/history"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/operator"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/ready"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/relays"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/status"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/ui"
)

// Help lists commands in the order in which they are added, and not by name.
func init() { cobra.EnableCommandSorting = false }

// addCommandGroups adds every command of leasehold, in the groups that help shows. The most used commands come first.
func addCommandGroups(root *cobra.Command, version string) {
	const more = "more"
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"look", "Look at a cluster:", []*cobra.Command{
			status.Command(), doctor.Command(), ui.Command(), relays.Command(), find.Command(), query.QueryCommand(), query.WatchCommand(), status.BindingsCommand(), status.SourcesCommand(), status.LinksCommand(), operator.MembersCommand(), ready.Command(),
		}},
		{"run", "Run nodes, and feed them:", []*cobra.Command{
			node.ServerCommand(version), agent.Command(), setup.InitCommand(), setup.ConfigCommand(), setup.TLSCommand(), setup.DeployCommand(),
		}},
		{"history", "Who had an address:", []*cobra.Command{history.Command(), archive.Command(), events.Command()}},
		{"router", "On a Linux router with a relay:", []*cobra.Command{router.Command()}},
		{"try", "Try it on this machine:", []*cobra.Command{dev.DemoCommand(), dev.Command(), bench.Command()}},
		{"change", "Change a cluster, save it, rescue it:", []*cobra.Command{
			policy.Command(), operator.TransferCommand(), operator.JoinCommand(), operator.LeaveCommand(), operator.RemoveCommand(), operator.SnapshotCommand(), operator.RecoverCommand(), export.Command(),
		}},
		{more, "More:", []*cobra.Command{versionCommand(version), manCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			root.AddCommand(c)
		}
	}
	root.SetHelpCommandGroupID(more)
	root.SetCompletionCommandGroupID(more)
}
