// Package condition turns the problems of a source into its feed.Condition.
package condition

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/problem"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// With returns a copy of c that reports the problems in the list l. The parameter ipv4 says whether the source is IPv4: see problem.List.Summary.
func With(c feed.Condition, l problem.List, ipv4 bool) feed.Condition {
	c.Trouble, c.Notice, c.NoRelayData, c.Away = l.Summary(ipv4)
	c.RelayNotice, c.OtherNotice = l.NoticeParts()
	if text := l.Skipped(); text != "" {
		service := *cmp.Or(c.Service, &feed.Service{}) // change a copy, because earlier conditions share c.Service
		service.Problems = append(slices.Clip(service.Problems), &ingestv1.Problem{Code: ingestv1.ProblemSkipped, Text: text})
		c.Service = &service
	}
	return c
}
