package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestSnapshotOnItsWayIsShown: wherever doctor asks, one finding has the progress, and blames nothing else.
func TestSnapshotOnItsWayIsShown(t *testing.T) {
	const (
		leader    = `nodes {name: "n1" state: "leader" voter: true ready: true} `
		deposed   = `nodes {name: "n1" state: "candidate" voter: true reasons: "no leader: x"} `
		gone      = `nodes {name: "n2" state: "unreachable" voter: true reasons: "refused"} `
		follower  = `nodes {name: "n2" state: "follower" voter: true ready: true} `
		receiver  = `nodes {name: "n3" state: "follower" voter: true reasons: "receiving: 44 %" reasons: "replaying: x"} `
		justBegun = `facts {name: "n3" uptime_ms: 1000 partial {refusal: "starting"}}`
	)
	for name, tc := range map[string]struct {
		facts, want string
		old         bool
	}{
		"at the leader":            {`node: "n1" status {leader: "n1" ` + leader + follower + receiver + `}`, "warning node-down", false},
		"at the receiver":          {`node: "n3" status {leader: "n1" ` + leader + follower + receiver + `}`, "warning node-down", true},
		"at an empty receiver":     {`node: "n3" status {founding {` + leader + gone + receiver + `}}`, "warning node-down", true},
		"there, for an agent":      {`status {founding {` + leader + gone + receiver + `}}`, "warning node-down", true},
		"at a deposed sender":      {`node: "n1" status {` + deposed + gone + receiver + `}`, "critical no-quorum", false},
		"at the receiver from one": {`node: "n3" status {leader: "n1" ` + deposed + gone + receiver + `}`, "critical no-quorum", true},
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(tc.facts+justBegun), &o))
		if o.GetStatus().GetFounding() != nil {
			o.Facts = nil // only members are asked for them
		}
		found := Find(&o)
		if len(found) != 1 || found[0].GetSeverity()+" "+found[0].GetId() != tc.want || !strings.Contains(found[0].GetEvidence(), "44 %") {
			t.Errorf("%s: %v, want %s with the progress", name, found, tc.want)
		}
		for _, wrong := range []string{"port", "MTU", "a moment", "does not say"} {
			if text := fmt.Sprint(found); strings.Contains(text, wrong) {
				t.Errorf("%s: %q is in %s", name, wrong, text)
			}
		}
		if HasOldState(&o) != tc.old {
			t.Errorf("%s: old state is not %v", name, tc.old)
		}
	}
}

// TestLogAfterTheSnapshotIsAwaited: the snapshot has arrived, but the entries after it have not. One of them makes the node a member.
func TestLogAfterTheSnapshotIsAwaited(t *testing.T) {
	const (
		others = `nodes {name: "n1" state: "leader" voter: true ready: true} nodes {name: "n2" state: "follower" voter: true ready: true} `
		behind = `nodes {name: "n3" state: "follower" voter: true reasons: "replaying: x"} `
		newOne = `nodes {name: "n3" state: "follower" reasons: "joining: x" reasons: "replaying: x"} `
	)
	for _, facts := range []string{`node: "n1" status {leader: "n1" ` + others + behind + `}`, `node: "n3" status {founding {` + others + newOne + `}}`} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(facts), &o))
		if found := Find(&o); len(found) != 1 || found[0].GetId() != NodeDown || !strings.HasPrefix(found[0].GetCure(), cureBehind) {
			t.Errorf("%s: %v, want the advice to wait", facts, found)
		}
		if isNew := o.GetNode() == "n3"; HasOldState(&o) != isNew {
			t.Errorf("%s: old state is not %v", facts, isNew)
		}
	}
}
