package query

import (
	"encoding/hex"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// clientPrinter prints the clients of an answer.
type clientPrinter struct {
	w       io.Writer
	json    bool
	skipped *skipReporter
	clients int
	line    []byte

	askedPrefix netip.Prefix // the prefix whose first address was queried; zero if the user gave no prefix
	partialHint string       // a warning that the answer covers only a part of askedPrefix
}

func (p *clientPrinter) print(c *requestor.Client) error {
	if p.skipped.reportClient(c) {
		return nil
	}
	p.clients++
	p.partialHint = partialAnswerHint(p.askedPrefix, c)
	p.line = p.line[:0]
	if p.json {
		var err error
		if p.line, err = c.AppendJSON(p.line); err != nil {
			return err
		}
		p.line = append(p.line, '\n')
	} else {
		p.line = appendClient(p.line, c)
	}
	_, err := p.w.Write(p.line)
	return err
}

// partialAnswerHint returns a warning for a user who asked for a whole prefix, but got only the lease at its first address. The warning says how to
// get the other leases. The result is "" if the client c holds the whole prefix.
func partialAnswerHint(asked netip.Prefix, c *requestor.Client) string {
	if !asked.IsValid() || asked.IsSingleIP() || slices.ContainsFunc(c.Prefixes, func(d requestor.Prefix) bool {
		return d.Prefix.Bits() <= asked.Bits() && d.Prefix.Contains(asked.Addr())
	}) {
		return ""
	}
	link := "leasehold query link-address LINK (`leasehold links` lists them)"
	if len(c.Addresses) > 0 {
		link = shell.Command("leasehold query link-address %s", c.Addresses[0].Address.String())
	}
	return fmt.Sprintf("this is only the lease at %v, not all leases in %v. For all leases on its link: %s", asked.Addr(), asked, link)
}

// appendClient appends a client as readable text: a line for the client, then one for each binding and relay.
func appendClient(b []byte, c *requestor.Client) []byte {
	b = fmt.Appendf(b, "client %s  last heard of %v ago\n", binding.FormatDUID(c.DUID), time.Duration(c.LastTransaction)*time.Second)
	for _, a := range c.Addresses {
		b = fmt.Appendf(b, "  address %-39v  preferred %s  valid %s\n", a.Address, terminal.Seconds(a.Preferred), terminal.Seconds(a.Valid))
	}
	for _, p := range c.Prefixes {
		b = fmt.Appendf(b, "  prefix  %-39v  preferred %s  valid %s\n", p.Prefix, terminal.Seconds(p.Preferred), terminal.Seconds(p.Valid))
	}
	return appendDetails(b, c)
}

// appendDetails appends a line of text for each option and each relay of a client.
func appendDetails(b []byte, c *requestor.Client) []byte {
	for _, o := range c.Options {
		b = fmt.Appendf(b, "  option  %d  %s\n", o.Code, hex.EncodeToString(o.Data))
	}
	if !c.HasRelay {
		return b
	}
	for _, l := range c.Relay.Levels {
		b = fmt.Appendf(b, "  relay   hop %d  link %v  peer %v", l.HopCount, l.Link, l.Peer)
		for _, o := range l.Options {
			b = fmt.Appendf(b, "  %d=%s", o.Code, hex.EncodeToString(o.Data))
		}
		b = append(b, '\n')
	}
	return b
}
