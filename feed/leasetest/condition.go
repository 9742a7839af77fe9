package leasetest

import (
	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Skipped returns what a source says about the parts of its server's configuration that are not in use, or "".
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
