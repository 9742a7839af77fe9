package operator

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// JoinCommand returns the command `leasehold join`.
func JoinCommand() *cobra.Command {
	var call cli.AdminCall
	var req adminv1.JoinRequest
	c := &cobra.Command{
		Use:   "join",
		Short: "Add a node that does not find the cluster by gossip",
		Long: "Add a node to the cluster, without a vote until it has caught up. Nodes that find the cluster by gossip need no such\n" +
			"command.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				r, err := admin.Join(ctx, &req)
				if err != nil {
					return err
				}
				return call.Done(cmd, map[string]string{"cluster_id": r.GetClusterId()}, fmt.Sprintf("%s joined cluster %s", req.GetName(), r.GetClusterId()))
			})
		},
	}
	call.Flags(c)
	c.Flags().StringVar(&req.Id, "id", "", "the node's id, from its data folder")
	c.Flags().StringVar(&req.Name, "name", "", "the node's name")
	c.Flags().StringVar(&req.RaftAddress, "raft", "", "the node's Raft address, host:port")
	c.Flags().StringVar(&req.GrpcAddress, "grpc", "", "the node's gRPC address, host:port")
	c.Flags().BoolVar(&req.Voter, "voter", true, "make it a voter when it has caught up")
	for _, name := range []string{"id", "name", "raft", "grpc"} {
		_ = c.MarkFlagRequired(name) // the flag was defined above
	}
	return c
}

// LeaveCommand returns the command `leasehold leave`.
func LeaveCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "leave",
		Short: "Remove this machine's node, or the one at --cluster, from the cluster forever",
		Long: "Remove a node from the cluster forever: the one that --cluster names, or else the one on this machine. The quorum shrinks.\n" +
			"To stop a node for a while, just stop it: it stays a member.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(call.Cluster) != 1 {
				return errors.New("leave needs the address of exactly one node: --cluster HOST")
			}
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				if _, err := admin.Leave(ctx, &adminv1.LeaveRequest{}); err != nil {
					return err
				}
				return call.Done(cmd, map[string]bool{"left": true}, "the node has left the cluster")
			})
		},
	}
	call.Flags(c)
	call.Flag.Local = true // ignore LEASEHOLD_CLUSTER: it names nodes to ask, not a node to remove
	return c
}

// RemoveCommand returns the command `leasehold remove`.
func RemoveCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a member, by name or id, from the cluster forever",
		Long: "Remove a member, by name or id, from the cluster forever. The quorum shrinks; no lease ends. The node can join again only\n" +
			"with an empty data directory. If it is down only for a while, start it instead.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				if _, err := admin.Remove(ctx, &adminv1.RemoveRequest{Id: args[0]}); err != nil {
					return err
				}
				return call.Done(cmd, map[string]string{"removed": args[0]}, args[0]+" is no longer a member. If it still runs, stop it, and empty its data directory before you start it again")
			})
		},
	}
	call.Flags(c)
	return c
}

// TransferCommand returns the command `leasehold transfer-leadership`.
func TransferCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "transfer-leadership [NODE]",
		Short: "Transfer leadership to a voter, by default the most up-to-date one",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &adminv1.TransferLeadershipRequest{}
			if len(args) == 1 {
				req.To = args[0]
			}
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				r, err := admin.TransferLeadership(ctx, req)
				if err != nil {
					return err
				}
				return call.Done(cmd, map[string]string{"leader": r.GetLeader()}, "leader is "+r.GetLeader())
			})
		},
	}
	call.Flags(c)
	return c
}

// MembersCommand returns the command `leasehold members`.
func MembersCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:     "members",
		Aliases: []string{"nodes"},
		Short:   "List which nodes belong to the cluster: ids, addresses, votes",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				r, err := admin.Members(ctx, &adminv1.MembersRequest{})
				if err != nil {
					return err
				}
				if len(r.GetMembers()) == 0 {
					return cli.ErrAskNext
				}
				if call.JSON {
					return cli.PrintJSON(cmd.OutOrStdout(), membersJSON(r))
				}
				rows := make([][]string, 0, len(r.GetMembers()))
				for _, m := range r.GetMembers() {
					rows = append(rows, []string{m.GetName(), m.GetId(), cli.YesNo(m.GetVoter()), cli.YesNo(m.GetLeader()), m.GetRaftAddress(),
						m.GetGrpcAddress(), m.GetGossip()})
				}
				return cli.PrintTable(cmd.OutOrStdout(), []string{"NODE", "ID", "VOTER", "LEADER", "RAFT", "GRPC", "GOSSIP"}, rows)
			})
		},
	}
	call.Flags(c)
	return c
}

type memberObject struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	RaftAddress string `json:"raft_address"`
	GRPCAddress string `json:"grpc_address"`
	Voter       bool   `json:"voter"`
	Leader      bool   `json:"leader"`
	Gossip      string `json:"gossip"`
}

func membersJSON(r *adminv1.MembersResponse) map[string][]memberObject {
	out := []memberObject{}
	for _, m := range r.GetMembers() {
		out = append(out, memberObject{ID: m.GetId(), Name: m.GetName(), RaftAddress: m.GetRaftAddress(), GRPCAddress: m.GetGrpcAddress(),
			Voter: m.GetVoter(), Leader: m.GetLeader(), Gossip: m.GetGossip()})
	}
	return map[string][]memberObject{"members": out}
}
