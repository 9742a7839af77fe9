package search

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// mostWhole is how many clients are printed whole; more get a line each.
const mostWhole = 5

func printClients(w io.Writer, clients []Client) error {
	if len(clients) > mostWhole {
		return printTable(w, clients)
	}
	var blocks []string
	for _, c := range clients {
		blocks = append(blocks, c.String())
	}
	_, err := io.WriteString(w, strings.Join(blocks, "\n"))
	return err
}

func printTable(w io.Writer, clients []Client) error {
	var rows [][]string
	for _, c := range clients {
		var leases []string
		for _, l := range slices.Concat(c.Prefixes, c.Addresses) {
			leases = append(leases, l.Address+l.Prefix)
		}
		if len(leases) > 2 {
			leases = append(leases[:2], fmt.Sprintf("and %d more", len(leases)-2))
		} else if len(leases) == 0 && len(c.Ended) > 0 {
			leases = []string{"none: " + c.Ended[0].Reason}
		}
		name, address := c.Path.Relay()
		port, remoteID := c.Path.Line()
		row := []string{c.DUID, c.HostName, strings.Join(leases, " "), cmp.Or(name, address), port, remoteID, c.Matched}
		for i := range row {
			row[i] = cmp.Or(row[i], "-")
		}
		rows = append(rows, row)
	}
	return cli.PrintTable(w, []string{"CLIENT", "HOST NAME", "LEASES", "RELAY", "PORT", "REMOTE-ID", "MATCHED"}, rows)
}

// String is the whole client as lines of text, for a terminal or a ticket.
func (c Client) String() string {
	var b strings.Builder
	line := func(label, format string, args ...any) {
		fmt.Fprintf(&b, "  %-10s %s\n", label, cli.Lines(fmt.Sprintf(format, args...)))
	}
	path := func(label string, p Path) {
		for _, h := range p {
			line(label, "%v", h)
		}
	}
	fmt.Fprintf(&b, "client %s  matched by %s\n", c.DUID, cli.Text(c.Matched))
	if c.HostName != "" {
		line("host name", "%s", c.HostName)
	}
	for _, m := range c.MACs {
		line("MAC", "%s  from its %s", m.Address, strings.NewReplacer("relay", "relay (option 79)", "duid", "DUID").Replace(strings.Join(m.Origins, ", ")))
	}
	line("link", "%s", strings.Join(append([]string{c.Link}, c.LinkLabels...), "  "))
	for _, l := range slices.Concat(c.Prefixes, c.Addresses) {
		line(fieldOf(l.Prefix != ""), "%s  valid %s  renewed %s  iaid %d  source %s", l.Address+l.Prefix, cli.Seconds(l.Valid), moment(l.Renewed), l.IAID, l.Source)
		path("  through", l.Path)
	}
	if len(c.Prefixes)+len(c.Addresses) == 0 {
		line("leases", "none in force")
	}
	if path("relay", c.Path); len(c.Path) == 0 {
		line("relay", "no relay data: the client is on its DHCP server's own link, or that server has not stored its relay")
	}
	for _, e := range c.Ended {
		line("ended", "%s  %s at %s: %s  source %s", e.Address+e.Prefix, e.Reason, moment(e.Time), e.Why(), e.Source)
		path("  through", e.Path)
	}
	if c.LeftOut > 0 {
		line("", "and %d older leases and ends", c.LeftOut)
	}
	for _, x := range c.Conflicts {
		line("conflict", "%s (%s): %s with client %s has won over %s with client %s", x.Address+x.Prefix, x.Kind, x.WonSource, x.WonDUID, x.LostSource, x.LostDUID)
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
	add("remote-id ", fmt.Sprintf("%s (enterprise %d)", h.RemoteID, h.Enterprise), h.RemoteID != "")
	add("subscriber-id ", h.SubscriberID, h.SubscriberID != "")
	add("relay-id ", h.RelayID, h.RelayID != "")
	return cmp.Or(strings.Join(parts, "  "), "unknown")
}

func moment(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }
