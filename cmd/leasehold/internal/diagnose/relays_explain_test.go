package diagnose

import (
	"strings"
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestCureSaysWhenARefusalEnds(t *testing.T) {
	for ipv4, want := range map[bool]string{true: "more than 70 s after", false: "next answer"} {
		q := &adminv1.RelayQuery{Kind: adminv1.RelayQuery_UDP, End: adminv1.RelayQuery_REFUSED, Ipv4: ipv4}
		if cure, _ := cureOfRefusal(q, "", nil, nil); !strings.Contains(cure, want) {
			t.Errorf("IPv4 %v: %q, want %q", ipv4, cure, want)
		}
	}
}
