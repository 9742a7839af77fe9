package setup

import (
	"errors"
	"fmt"
	"os/user"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/etcfolder"
)

// The users and the groups that the package creates (deploy/package/sysusers.conf).
const (
	nodeUser   = "leasehold" // its group has the same name
	agentGroup = "leasehold-agent"
	routesUser = "leasehold-routes"
)

func configProtectCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "protect",
		Short: "Let each service read only its own files in /etc/leasehold",
		Long: "Set the owners and modes in /etc/leasehold. The group " + agentGroup + " may read feed.yaml, the files that it names, and those in\n" +
			"feed-tls. The group " + routesUser + " may read routes.yaml and the files that it names. The group " + nodeUser + " may read all other\n" +
			"files. Two services may read a file that both their configurations name, and everybody the certificates of feed.yaml and\n" +
			"routes.yaml. The units run this as root before each start and reload.\n\n" +
			"It does nothing on a machine without the group " + agentGroup + ", which the package creates.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			agent, err := user.LookupGroup(agentGroup)
			if _, unknown := errors.AsType[user.UnknownGroupError](err); unknown {
				return nil
			}
			node, userErr := user.Lookup(nodeUser)
			group, groupErr := user.LookupGroup(nodeUser)
			if err := errors.Join(err, userErr, groupErr); err != nil {
				return fmt.Errorf("look up the package's user and groups: %w", err)
			}
			number := func(id string) int {
				n, _ := strconv.Atoi(id) // on Unix it is a number
				return n
			}
			owners := etcfolder.Owners{NodeUser: number(node.Uid), NodeGroup: number(group.Gid), AgentGroup: number(agent.Gid)}
			if routes, err := user.Lookup(routesUser); err == nil { // an older package did not create it
				owners.RoutesUser, owners.RoutesGroup = number(routes.Uid), number(routes.Gid)
			}
			return etcfolder.Protect("/etc/leasehold", owners)
		},
	}
}
