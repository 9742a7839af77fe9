package jsonlines

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// maxChange is the maximum size of an encoded change, in octets. It leaves room for the framing in a batch.
const maxChange = feed.MaxBatchOctets - 16

// linkObject is a link of the source's configuration.
type linkObject struct {
	Change   string   `json:"change"`
	Link     string   `json:"link"`
	Names    []string `json:"names"`
	Prefixes []string `json:"prefixes"`
	Relays   []string `json:"relays"`
	Pools    []string `json:"pools"`

	AddressPools  []string `json:"address_pools"`
	SharedNetwork string   `json:"shared_network"`
}

// removeLinkObject removes a link that the source's configuration no longer has.
type removeLinkObject struct {
	Change string `json:"change"`
	Link   string `json:"link"`
}

func parseLink(octets []byte) (line, error) {
	var o linkObject
	if err := decode(octets, &o, true); err != nil {
		return line{}, err
	}
	if o.Names == nil {
		o.Names = []string{o.Link}
	}
	test := binding.Link{Label: o.Link, Names: o.Names, SharedNetwork: o.SharedNetwork}
	for i, s := range o.Prefixes {
		p, err := parseNetwork(s)
		if err != nil {
			return line{}, newFieldError(fmt.Sprintf("prefixes[%d]", i), "%w", err)
		}
		test.Prefixes = append(test.Prefixes, p)
	}
	for i, s := range o.Relays {
		a, err := parseAddress(s)
		if err != nil {
			return line{}, newFieldError(fmt.Sprintf("relays[%d]", i), "%w", err)
		}
		test.Relays = append(test.Relays, a)
	}
	for i, s := range o.Pools {
		pools, err := parsePool(s)
		if err != nil {
			return line{}, newFieldError(fmt.Sprintf("pools[%d]", i), "%w", err)
		}
		test.Pools = append(test.Pools, pools...)
	}
	for i, s := range o.AddressPools {
		r, err := typed.Range6(s)
		if err != nil {
			return line{}, newFieldError(fmt.Sprintf("address_pools[%d]", i), "%w", err)
		}
		test.AddressPools = append(test.AddressPools, r)
	}
	if o.Link == "" {
		return line{}, newFieldError("link", "missing")
	}
	if err := test.Validate(); err != nil {
		return line{}, newFieldError("", "%w", err)
	}
	change := feed.DefineLink(&test)
	if n := proto.Size(change); n > maxChange { // otherwise the sink would drop the link silently, and a resync would be completed without it
		return line{}, newFieldError("", "%d octets encoded, want at most %d", n, maxChange)
	}
	return line{change: change}, nil
}

func parseRemoveLink(octets []byte) (line, error) {
	var o removeLinkObject
	if err := decode(octets, &o, true); err != nil {
		return line{}, err
	}
	if o.Link == "" || len(o.Link) > binding.MaxLinkName {
		return line{}, newFieldError("link", "%d octets, want 1 to %d", len(o.Link), binding.MaxLinkName)
	}
	return line{change: &ingestv1.Change{Change: &ingestv1.Change_RemoveLink{RemoveLink: o.Link}}}, nil
}
