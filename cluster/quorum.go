package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/notready"
)

// askAgain is the pause before a member that did not answer is asked again.
const askAgain = 100 * time.Millisecond

// checkQuorumWithout returns an error if removing a voter would stop the cluster permanently: a majority of the remaining voters must answer, and
// be able to vote.
// Raft itself would switch to the smaller membership first, and then wait forever for its majority.
func (n *Node) checkQuorumWithout(ctx context.Context, id string, servers []raft.Server) error {
	if s, ok := find(servers, id); !ok || s.Suffrage != raft.Voter {
		return nil
	}
	var left []Member
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != id {
			left = append(left, n.member(s, "", nil))
		}
	}
	if len(left) == 0 {
		return fmt.Errorf("%w: the cluster cannot exist without it: to end the cluster, stop the node", ErrLastVoter)
	}
	silent := n.unresponsive(ctx, left)
	if isMajority(len(left)-len(silent), len(left)) {
		return nil
	}
	names := make([]string, len(silent))
	for i, m := range silent {
		names[i] = m.Name
	}
	slices.Sort(names)
	return fmt.Errorf("%w: %s would remain, and only %d answer and are ready, which is no majority: start or remove %s first", ErrQuorum,
		binding.FormatCount(len(left), "voter", "voters"), len(left)-len(silent), strings.Join(names, ", "))
}

func isMajority(some, all int) bool { return some > all/2 }

// unresponsive returns the voters that have not answered, or cannot vote, by the time a majority has, or after indexTimeout. Until then it retries silent
// voters, because a node that has just restarted is not reachable at once.
func (n *Node) unresponsive(ctx context.Context, voters []Member) []Member {
	ctx, cancel := context.WithTimeout(ctx, indexTimeout)
	defer cancel()
	left := slices.Clone(voters)
	for {
		answered := map[string]bool{}
		for d := range n.describeAll(ctx, left) {
			answered[d.Member.ID] = notready.CanVote(d.Reasons)
		}
		left = slices.DeleteFunc(left, func(m Member) bool { return answered[m.ID] })
		if isMajority(len(voters)-len(left), len(voters)) || !pause(ctx, askAgain) {
			return left
		}
	}
}

// described is a member and the status that it has reported.
type described struct {
	Member Member
	Description
}

// describeAll asks all members in parallel for their status. It skips those that do not answer, or answer with another node id.
func (n *Node) describeAll(ctx context.Context, members []Member) iter.Seq[described] {
	return func(yield func(described) bool) {
		ctx, cancel := context.WithTimeout(ctx, indexTimeout)
		defer cancel()
		answers := make(chan described, len(members))
		for _, m := range members {
			go func() {
				d, err := n.describe(ctx, m)
				if err != nil {
					n.log.Debug("member does not answer", "id", m.ID, "name", m.Name, "error", err)
				}
				answers <- described{Member: m, Description: d}
			}()
		}
		for range members {
			if d := <-answers; d.NodeID != "" && !yield(d) {
				return
			}
		}
	}
}

func (n *Node) describe(ctx context.Context, m Member) (Description, error) {
	if m.ID == n.ID() {
		return n.Describe(ctx, false)
	}
	if m.GRPCAddress == "" || n.deps.Peers == nil {
		return Description{}, errors.New("its gRPC address is unknown")
	}
	d, err := n.deps.Peers.Describe(ctx, m.GRPCAddress, false)
	if err == nil && d.NodeID != m.ID {
		return Description{}, errOtherNode(m.GRPCAddress, d.NodeID, m.ID)
	}
	return d, err
}
