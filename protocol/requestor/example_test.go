package requestor_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// The nodes of `leasehold dev --sample` answer both examples.
var (
	nodes   = []string{"[::1]:1547", "[::1]:1548", "[::1]:1549"}
	ownDUID = []byte{0, 3, 0, 1, 2, 0, 0, 0, 0, 1} // DUID-LL of this requestor
)

// Ask who has an address, at the first node that answers.
func ExampleQueryAny() {
	query := requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr("2001:db8:1000::1001")}
	err := requestor.QueryAny(context.Background(), nodes, requestor.Config{ClientID: ownDUID}, query, func(c *requestor.Client) error {
		for _, p := range c.Prefixes {
			fmt.Printf("client %x has %v for %d s\n", c.DUID, p.Prefix, p.Valid)
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}

// Print the delegated prefixes of a link, and then each change. Watch continues at another node when one fails.
func ExampleWatch() {
	query := requestor.ActiveQuery{
		Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.MustParseAddr("2001:db8:1000::1"),
		Full: true,
	}
	err := requestor.Watch(context.Background(), nodes, requestor.Config{ClientID: ownDUID}, query, func(e *requestor.Event) error {
		if e.Kind != requestor.EventChange {
			return nil
		}
		for _, p := range e.Client.Prefixes {
			if p.Valid == 0 {
				fmt.Println("remove", p.Prefix)
			} else {
				fmt.Println("add", p.Prefix)
			}
		}
		return nil
	})
	log.Fatal(err)
}
