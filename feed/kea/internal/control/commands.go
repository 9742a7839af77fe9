package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Page is a page of leases.
type Page struct {
	Family scan.Family
	Rows   []record.Row
	Listed int                 // leases of the page, also those that cannot be read
	Bad    []*scan.RecordError // the errors of the leases that cannot be read
	Unread record.Unread       // the leases of Bad
	Cursor string              // the last lease's address as Kea writes it, from which the next page goes on
	Asked  time.Time           // before Kea was asked
	Took   time.Duration       // until the answer was there
}

// FirstPage is the cursor of the first page.
const FirstPage = "start"

// Page asks Kea for at most limit leases after a cursor.
func (c *Control) Page(ctx context.Context, cursor string, limit int) (Page, error) {
	command := c.Spell("lease6-get-page")
	r, err := c.Ask(ctx, command, map[string]any{"from": cursor, "limit": limit})
	if err != nil {
		return Page{Asked: r.asked}, err
	}
	p := Page{Family: c.Family.Get(), Asked: r.asked, Took: r.received.Sub(r.asked), Cursor: cursor}
	if r.result == ResultEmpty {
		return p, nil
	}
	return p, p.Read(r.Arguments, fmt.Sprintf("%s from %s", command, cursor))
}

// Read parses the arguments of Kea's answer. place names the command in errors.
func (p *Page) Read(arguments json.RawMessage, place string) error {
	var content struct {
		Leases []json.RawMessage `json:"leases"`
	}
	if err := json.Unmarshal(arguments, &content); err != nil {
		return fmt.Errorf("%s: %w: %w", place, ErrReply, err)
	}
	p.Listed, p.Rows = len(content.Leases), make([]record.Row, 0, len(content.Leases))
	for i, text := range content.Leases {
		var r record.Row
		if err := record.ParseLease(p.Family, text, &r); err != nil {
			p.Bad = append(p.Bad, scan.NewRecordError(err, fmt.Sprintf("%s: lease %d %s", place, i+1, leaseAddress(text))))
			p.Unread.AddJSON(p.Family, text)
			continue
		}
		p.Rows = append(p.Rows, r)
	}
	if p.Listed > 0 {
		if p.Cursor = leaseAddress(content.Leases[p.Listed-1]); p.Cursor == "" {
			return fmt.Errorf("%s: %w: the last lease has no address to continue from", place, ErrReply)
		}
	}
	return nil
}

// leaseAddress returns a lease's address exactly as Kea has written it. It returns "" if the lease has no valid address.
func leaseAddress(text []byte) string {
	var l struct {
		Address string `json:"ip-address"`
	}
	if json.Unmarshal(text, &l) != nil || new(netip.Addr).UnmarshalText([]byte(l.Address)) != nil {
		return ""
	}
	return l.Address
}

// Lease asks Kea for one lease; found is false when Kea has none. asked is when it was asked. The error of a lease that
// cannot be read is a *scan.RecordError.
func (c *Control) Lease(ctx context.Context, address netip.Addr, kind binding.Kind) (r record.Row, found bool, asked time.Time, err error) {
	command, arguments := c.Spell("lease6-get"), map[string]any{"ip-address": address.String()}
	if !address.Is4() {
		arguments["type"] = kind.String()
	}
	answer, err := c.Ask(ctx, command, arguments)
	if errors.Is(err, ErrForbidden) {
		return c.NextLease(ctx, address, kind)
	}
	if err != nil || answer.result == ResultEmpty {
		return record.Row{}, false, answer.asked, err
	}
	if err := record.ParseLease(c.Family.Get(), answer.Arguments, &r); err != nil {
		return record.Row{}, false, answer.asked, scan.NewRecordError(err, fmt.Sprintf("%s of %v", command, address))
	}
	return r, true, answer.asked, nil
}

// LeasesOf asks the DHCPv4 server for the leases of one client. The key is "hw-address" or "client-id".
func (c *Control) LeasesOf(ctx context.Context, key string, value []byte) (Page, error) {
	command := "lease4-get-by-" + key
	r, err := c.Ask(ctx, command, map[string]any{key: net.HardwareAddr(value).String()})
	p := Page{Family: scan.IPv4, Asked: r.asked}
	if err != nil || r.result == ResultEmpty {
		return p, err
	}
	return p, p.Read(r.Arguments, command)
}

// NextLease is Lease by a page of one lease. Since 3.0, the listener of Kea's HA hook allows only pages by default.
func (c *Control) NextLease(ctx context.Context, address netip.Addr, kind binding.Kind) (r record.Row, found bool, asked time.Time, err error) {
	p, err := c.Page(ctx, address.Prev().String(), 1)
	if at, _ := netip.ParseAddr(p.Cursor); err != nil || p.Listed == 0 || at != address {
		return record.Row{}, false, p.Asked, err
	}
	if len(p.Bad) > 0 {
		return record.Row{}, false, p.Asked, p.Bad[0]
	}
	return p.Rows[0], p.Rows[0].Kind == kind, p.Asked, nil
}

// Version asks Kea for its release.
func (c *Control) Version(ctx context.Context) (string, error) {
	r, err := c.Ask(ctx, "version-get", nil)
	return r.text, err
}

// Commands returns the names of the commands that Kea has.
func (c *Control) Commands(ctx context.Context) ([]string, error) {
	r, err := c.Ask(ctx, "list-commands", nil)
	if err != nil {
		return nil, err
	}
	var names []string
	if err := json.Unmarshal(r.Arguments, &names); err != nil {
		return nil, fmt.Errorf("list-commands: %w: %w", ErrReply, err)
	}
	return names, nil
}
