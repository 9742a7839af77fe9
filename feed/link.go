package feed

import (
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// DefineLink returns the change that defines the given link in the cluster. A Source passes this change to Sink.Change.
func DefineLink(link *binding.Link) *ingestv1.Change {
	l := &ingestv1.Link{Label: link.Label, Names: link.Names, Title: link.Title, SharedNetwork: link.SharedNetwork, AddressPools: binding.FormatRanges(link.AddressPools)}
	for _, p := range link.Prefixes {
		l.Prefixes = append(l.Prefixes, p.String())
	}
	for _, a := range link.Relays {
		l.Relays = append(l.Relays, a.String())
	}
	l.Complete = link.Complete
	for _, p := range link.Pools {
		l.Pools = append(l.Pools, p.String())
	}
	return &ingestv1.Change{Change: &ingestv1.Change_DefineLink{DefineLink: l}}
}
