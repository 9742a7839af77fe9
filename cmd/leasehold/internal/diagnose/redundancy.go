package diagnose

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// CheckRedundancy returns nil if the cluster survives the loss of any one node, so that the next node may be stopped. Otherwise it says why not.
func CheckRedundancy(status *adminv1.StatusResponse) error {
	voters := 0
	var able []*adminv1.NodeStatus
	var causes []string
	for _, n := range status.GetNodes() {
		if n.GetVoter() {
			voters++
		}
		switch {
		case n.GetAwaitsVote():
			causes = append(causes, n.GetName()+" has no vote yet")
		case !n.GetVoter():
		case n.GetState() == stateUnreachable:
			causes = append(causes, n.GetName()+" does not answer")
		case !notready.CanVote(n.GetReasons()):
			causes = append(causes, n.GetName()+" is not ready")
		default:
			able = append(able, n)
		}
	}
	cuts, cutOff := findCuts(able)
	causes = append(causes, cuts...)
	switch {
	case Leader(status) == "":
		return errors.New("no leader is known")
	case len(able)-cutOff-1 > voters/2:
		return nil
	case len(causes) == 0:
		return fmt.Errorf("it has only %s", binding.FormatCount(voters, "voter", "voters"))
	}
	return errors.New(strings.Join(causes, ", "))
}

// findCuts describes which of the voters cannot reach which. cutOff is how many voters must be left out, so that the rest can hold an election.
func findCuts(voters []*adminv1.NodeStatus) (cuts []string, cutOff int) {
	var pairs [][2]string // the ids at the two ends of each cut
	for _, from := range voters {
		for _, to := range voters {
			if slices.Contains(from.GetUnreached(), to.GetId()) {
				pairs = append(pairs, [2]string{from.GetId(), to.GetId()})
				cuts = append(cuts, fmt.Sprintf("%s cannot reach %s at %s", from.GetName(), to.GetName(), to.GetRaftAddress()))
			}
		}
	}
	for ; len(pairs) > 0; cutOff++ { // leave out the voter with the most cuts, until no cut is left
		count := map[string]int{}
		for _, p := range pairs {
			count[p[0]]++
			count[p[1]]++
		}
		worst := slices.MaxFunc(voters, func(a, b *adminv1.NodeStatus) int { return count[a.GetId()] - count[b.GetId()] }).GetId()
		pairs = slices.DeleteFunc(pairs, func(p [2]string) bool { return p[0] == worst || p[1] == worst })
	}
	return cuts, cutOff
}

// WantsRedundancy reports whether more than one node has or wants a vote. A cluster with one voter is meant to be so.
func WantsRedundancy(status *adminv1.StatusResponse) bool {
	return len(slices.DeleteFunc(slices.Clone(status.GetNodes()), func(n *adminv1.NodeStatus) bool { return !n.GetVoter() && !n.GetAwaitsVote() })) > 1
}

func noRedundancy(o *adminv1.Overview) []*Finding {
	status := o.GetStatus()
	err := CheckRedundancy(status)
	// An election, a restart and a node that is down have their own findings, or need none.
	if err == nil || !WantsRedundancy(status) || status.GetLeader() == "" ||
		slices.ContainsFunc(status.GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetVoter() && !n.GetReady() }) {
		return nil
	}
	f := &Finding{Title: "The cluster does not survive the loss of one node", Evidence: err.Error()}
	if slices.ContainsFunc(status.GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetAwaitsVote() && isStarting(o, n) }) {
		f.Severity = Note
	}
	return []*Finding{f}
}
