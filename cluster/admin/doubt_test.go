package admin

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestListsOfADatabaseGetAdvice(t *testing.T) {
	for name, tc := range map[string]struct {
		record       proof.Record
		ipv4, advice bool
	}{
		"lists of a database":         {proof.Record{Polls: true, Database: 1, Partner: proof.Shared}, false, true},
		"lists of a DHCPv4 pair":      {proof.Record{Polls: true, Partner: proof.Updated}, true, true},
		"the log of a database":       {proof.Record{Database: 1, Partner: proof.Shared}, true, false},
		"lists of a DHCPv6 with file": {proof.Record{Polls: true, Partner: proof.None}, false, false},
	} {
		tc.record.Agent = "a"
		got := proofLimit(&proof.Status{Agents: []proof.Agent{{Record: tc.record}}},
			&adminv1.Source{Ipv4: tc.ipv4, Agents: []*adminv1.Agent{{Instance: "a", Connected: true}}})
		if strings.Contains(got, "--database") != tc.advice || got != "" && !tc.advice {
			t.Errorf("%s: %q", name, got)
		}
	}
}
