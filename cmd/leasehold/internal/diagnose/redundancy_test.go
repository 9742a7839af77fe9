package diagnose

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestRedundancy(t *testing.T) {
	// v votes, w votes and waits for agents, d has a stalled disk, x does not answer, a awaits a vote, n wants none, c cannot reach w, p and q cannot reach each other.
	for nodes, want := range map[string]string{
		"vvv": "<nil> []", "vvvvx": "<nil> [node-down]", "vvva": "<nil> []", "vvw": "<nil> [node-down]",
		"vvvx": "x does not answer [node-down]", "vvd": "d is not ready [disk-stalled]", "vn": "it has only 1 voter []",
		"vcw": "c cannot reach w at w:5471 [node-down]", "vvccw": "<nil> [node-down]",
		"vvvpq": "<nil> []", "vpq": "p cannot reach q at q:5471, q cannot reach p at p:5471 [no-redundancy]",
		"vvn": "it has only 2 voters [no-redundancy]", "vva": "a has no vote yet [no-redundancy]", "va": "a has no vote yet [no-redundancy]",
	} {
		status := &adminv1.StatusResponse{Leader: "v"}
		for _, kind := range nodes {
			reasons := map[rune][]string{'w': {notready.Waiting.Reason("")}, 'd': {notready.Disk.Reason("")}, 'x': {"timed out"}}[kind]
			status.Nodes = append(status.Nodes, &adminv1.NodeStatus{Id: string(kind), Name: string(kind), RaftAddress: string(kind) + ":5471",
				Unreached: map[rune][]string{'c': {"w"}, 'p': {"q"}, 'q': {"p"}}[kind], Voter: kind != 'a' && kind != 'n', AwaitsVote: kind == 'a',
				Ready: reasons == nil, Reasons: reasons, State: map[rune]string{'x': stateUnreachable}[kind]})
		}
		var ids []string
		for _, f := range Find(&adminv1.Overview{Status: status}) {
			ids = append(ids, f.GetId())
		}
		if got := fmt.Sprint(CheckRedundancy(status), ids); got != want {
			t.Errorf("%s: %s, want %s", nodes, got, want)
		}
	}
}
