package roster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/notready"
)

// Remove removes the member with the given id or name from the cluster. This node must be the leader. The removed node can join again only
// with an empty data directory. Errors: ErrNotLeader, ErrNoMember, ErrLastVoter, ErrQuorum, ErrUnknown.
func (ro *Roster) Remove(ctx context.Context, idOrName string) error {
	defer ro.replica.BeginMemberChange()()
	if err := ro.accepting(); err != nil {
		return fmt.Errorf("remove member: %w", err)
	}
	m, err := contract.Lookup(ro.replica.Members(), idOrName)
	if err != nil {
		return fmt.Errorf("remove member: %w", err)
	}
	if err := ro.remove(ctx, m.ID); err != nil {
		return err
	}
	ro.log.Info("removed member", "id", m.ID, "name", m.Name)
	return nil
}

func (ro *Roster) remove(ctx context.Context, id string) error {
	servers, index, err := ro.replica.Configuration()
	if err != nil {
		return err
	}
	if err := ro.checkQuorumWithout(ctx, id, servers); err != nil {
		return fmt.Errorf("remove member %s: %w", id, err)
	}
	if err := ro.replica.Ask(ctx, func(r *raft.Raft) raft.Future {
		return r.RemoveServer(raft.ServerID(id), index, ro.cfg.RaftStallTimeout)
	}); err != nil {
		return changeError("remove member "+id, err)
	}
	return nil
}

// askAgain is the pause before a member that did not answer is asked again.
const askAgain = 100 * time.Millisecond

// checkQuorumWithout returns an error if removing a voter would stop the cluster permanently: a majority of the remaining voters must answer, and
// be able to vote.
// Raft itself would switch to the smaller membership first, and then wait forever for its majority.
func (ro *Roster) checkQuorumWithout(ctx context.Context, id string, servers []raft.Server) error {
	if s, ok := replica.Find(servers, id); !ok || s.Suffrage != raft.Voter {
		return nil
	}
	var left []contract.Member
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != id {
			left = append(left, ro.replica.MemberOf(s, "", nil))
		}
	}
	if len(left) == 0 {
		return fmt.Errorf("%w: the cluster cannot exist without it: to end the cluster, stop the node", contract.ErrLastVoter)
	}
	silent := ro.unresponsive(ctx, left)
	if replica.IsMajority(len(left)-len(silent), len(left)) {
		return nil
	}
	names := make([]string, len(silent))
	for i, m := range silent {
		names[i] = m.Name
	}
	slices.Sort(names)
	return fmt.Errorf("%w: %s would remain, and only %d answer and are ready, which is no majority: start or remove %s first", contract.ErrQuorum,
		binding.FormatCount(len(left), "voter", "voters"), len(left)-len(silent), strings.Join(names, ", "))
}

// unresponsive returns the voters that have not answered, or cannot vote, by the time a majority has, or after Timeout. Until then it retries silent
// voters, because a node that has just restarted is not reachable at once.
func (ro *Roster) unresponsive(ctx context.Context, voters []contract.Member) []contract.Member {
	ctx, cancel := context.WithTimeout(ctx, survey.Timeout)
	defer cancel()
	left := slices.Clone(voters)
	for {
		answered := map[string]bool{}
		for d := range ro.survey.DescribeAll(ctx, left) {
			answered[d.Member.ID] = notready.CanVote(d.Reasons)
		}
		left = slices.DeleteFunc(left, func(m contract.Member) bool { return answered[m.ID] })
		if replica.IsMajority(len(voters)-len(left), len(voters)) || !routine.Pause(ctx, askAgain) {
			return left
		}
	}
}
