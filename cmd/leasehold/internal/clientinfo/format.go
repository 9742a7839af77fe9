package clientinfo

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// String is the whole client as lines of text, for a terminal or a ticket.
func (c Client) String() string {
	var b strings.Builder
	line := func(label, format string, args ...any) {
		fmt.Fprintf(&b, "  %-10s %s\n", label, terminal.Lines(fmt.Sprintf(format, args...)))
	}
	path := func(label string, p Path) {
		for _, h := range p {
			line(label, "%v", h)
		}
	}
	if c.OnlyRelated() {
		fmt.Fprintf(&b, "client %s  of the same customer\n", c.ID())
	} else {
		fmt.Fprintf(&b, "client %s  matched by %s\n", c.ID(), terminal.Text(c.Matched))
	}
	if c.HostName != "" {
		line("host name", "%s", c.HostName)
	}
	for _, m := range c.MACs {
		line("MAC", "%s  from its %s", m.Address, strings.NewReplacer("relay", "relay (option 79)", "duid", "DUID").Replace(strings.Join(m.Origins, ", ")))
	}
	if c.IPv4 != nil && c.IPv4.ClientID != "" {
		line("client-id", "%s", c.IPv4.ClientID)
	}
	link := append([]string{c.Link}, c.LinkLabels...)
	if c.LinkName != "" && !strings.HasSuffix(link[len(link)-1], "/"+c.LinkName) {
		link = append(link, c.LinkName)
	}
	line("link", "%s", strings.Join(link, "  "))
	for _, l := range c.InForce() {
		iaid := ""
		if c.IPv4 == nil {
			iaid = fmt.Sprintf("  iaid %d", l.IAID)
		}
		line(FieldOf(l.Prefix != ""), "%s  valid %s  renewed %s%s  source %s", l.Address+l.Prefix, terminal.Lifetime(l.Valid, l.Overdue), formatTime(l.Renewed), iaid, l.Source)
		path("  through", l.Path)
	}
	if len(c.Prefixes)+len(c.Addresses) == 0 {
		line("leases", "none in force")
	}
	if path("relay", c.Path); len(c.Path) == 0 {
		line("relay", "no relay data: the client is on its DHCP server's own link, or that server has not stored its relay")
	}
	for _, e := range c.Ended {
		line("ended", "%s  %s at %s: %s  source %s", e.Address+e.Prefix, e.Reason, formatTime(e.Time), e.Why(), e.Source)
		path("  through", e.Path)
	}
	if c.LeftOut > 0 {
		line("", "and %d older leases and ends", c.LeftOut)
	}
	for _, x := range c.Conflicts {
		line("conflict", "%s (%s): %s with client %s has won over %s with client %s", x.Address+x.Prefix, x.Kind, x.WonSource, x.WonDUID, x.LostSource, x.LostDUID)
	}
	for _, r := range c.Related {
		line("belongs to", "client %s (%s): %s", r.Client, cmp.Or(strings.Join(r.Leases, " "), "no lease in force"), strings.Join(r.Reasons, "; "))
	}
	return b.String()
}

// String is what is known of the relay, on one line.
func (h Hop) String() string {
	var parts []string
	add := func(label, value string, known bool) {
		if known {
			parts = append(parts, label+value)
		}
	}
	add("", h.Name, h.Name != "")
	add("address ", h.Address.String(), h.Address.IsValid())
	add("link-address ", h.Link.String(), h.Link.IsValid())
	add("port (interface-id) ", h.InterfaceID, h.InterfaceID != "")
	add("port (circuit-id) ", h.CircuitID, h.CircuitID != "")
	add("remote-id ", h.RemoteID, h.RemoteID != "" && h.Enterprise == 0)
	add("remote-id ", fmt.Sprintf("%s (enterprise %d)", h.RemoteID, h.Enterprise), h.Enterprise != 0)
	add("subscriber-id ", h.SubscriberID, h.SubscriberID != "")
	add("relay-id ", h.RelayID, h.RelayID != "")
	return cmp.Or(strings.Join(parts, "  "), "unknown")
}

func formatTime(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }
