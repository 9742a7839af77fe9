package ui

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// clientPath is the way from one client of a customer to its DHCP server.
type clientPath struct {
	Title  string `json:"title"`
	Remark string `json:"remark"`
	Link   cell   `json:"link"`
	Cards  []card `json:"hops"`
}

func newClientPath(c clientinfo.Client) clientPath {
	p := clientPath{Title: "Path over " + familyName(c), Remark: "as of the last renewal", Cards: pathCards(c),
		Link: link("on link "+cmp.Or(c.LinkName, strings.Join(c.LinkLabels, ", "), c.Link), "links?filter="+url.QueryEscape(c.Link))}
	if len(c.InForce()) == 0 {
		p.Title, p.Remark = "Former path over "+familyName(c), "as of the lease that ended last"
	}
	return p
}

// pathCards returns a card for each hop from a client through its relays to its DHCP server.
func pathCards(c clientinfo.Client) []card {
	add := func(to *card, label string, value cell) {
		if value.Text != "" {
			to.Rows = append(to.Rows, []cell{dim(label), value})
		}
	}
	client := card{Title: text(clientinfo.Customer{c}.Name()), Remark: "client"}
	for _, m := range c.MACs {
		add(&client, "MAC", ident(m.Address))
		if c.IPv4 == nil { // DHCPv6 has no fixed field for the MAC address, so show where the address was found
			add(&client, "Seen in", text(strings.NewReplacer("duid", "DUID", "relay", "relay data", "peer-address", "link-local address").Replace(strings.Join(m.Origins, ", "))))
		}
	}
	add(&client, "DUID", ident(c.DUID))
	if c.IPv4 != nil {
		add(&client, "Client-id", ident(c.IPv4.ClientID))
		add(&client, "Vendor class", text(c.IPv4.VendorClass))
	}
	cards := []card{client}
	for _, h := range c.Path {
		hop := card{Title: text(map[bool]string{true: "Relay", false: "Access node"}[h.Link.IsValid() || c.IPv4 != nil])}
		if h.Name != "" {
			hop.Title, hop.Remark = subjectCell(diagnose.Relay, h.Name), strings.ToLower(hop.Title.Text)
		}
		add(&hop, "Interface-id", lineLink(h.InterfaceID))
		add(&hop, "Circuit-id", lineLink(h.CircuitID))
		add(&hop, "Remote-id", lineLink(h.RemoteID))
		add(&hop, "Subscriber-id", lineLink(h.SubscriberID))
		if h.Link.IsValid() {
			add(&hop, "Link-address", ident(h.Link.String()))
		}
		add(&hop, "Relay-id", ident(h.RelayID))
		cards = append(cards, hop)
	}
	if len(c.Path) == 0 {
		cards = append(cards, card{Title: text("No relay data").withState(unknown), Rows: [][]cell{{dim("Why"), text("It is on the server's own link, or the server has not stored its relay.")}}})
	}
	if leases := c.InForce(); len(leases) > 0 {
		cards = append(cards, card{Title: subjectCell(diagnose.Source, leases[0].Source), Remark: "DHCP server", Rows: [][]cell{{dim("Link"), ident(c.Link)}}})
	}
	return cards
}
