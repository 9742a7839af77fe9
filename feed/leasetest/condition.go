package leasetest

import (
	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Skipped returns the text of the problem ingestv1.ProblemSkipped in c, or "" if c has no such problem. That problem lists the parts of the DHCP server's
// configuration that are not in use.
func Skipped(c feed.Condition) string {
	if c.Service != nil {
		for _, p := range c.Service.Problems {
			if p.GetCode() == ingestv1.ProblemSkipped {
				return p.GetText()
			}
		}
	}
	return ""
}
