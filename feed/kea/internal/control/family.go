package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Spell is scan.Family.Spell for the server that is asked.
func (c *Control) Spell(text string) string { return c.Family.Get().Spell(text) }

// Identify learns whether the DHCPv6 or the DHCPv4 server answers, once for each of Kea's processes. It is an error if the source is of the
// other one: that server would list no leases, and the cluster would take its addresses for free.
//
// A control agent may stand before both. It is asked for the source's family, or else for that of Prefer, and for the other one only if it is
// not configured for the first: a server that is down says nothing of which is meant.
func (c *Control) Identify(ctx context.Context) error {
	process := int64(-1)
	if h := c.Last.Load(); h != nil && h.Process {
		process = h.Pid
	}
	known := c.Family.Get()
	if was := c.identified.Load(); known != 0 && (was == process || was == -1 && c.identified.CompareAndSwap(-1, process)) {
		return nil
	}
	first := cmp.Or(known, c.Prefer.Get(), scan.IPv6)
	is, err := c.probe(ctx, first)
	if e, ok := errors.AsType[*CommandError](err); ok && (isNotForwarded(e.Text) || isOtherService(e.Text)) {
		if other, errOther := c.probe(ctx, first.Other()); errOther == nil {
			is, err = other, nil
		}
	}
	if err != nil {
		return err
	}
	if !c.Family.Claim(is) {
		return fmt.Errorf("Kea at %s is the %s server, but the source is %s: use the control socket of %s",
			c.Config.URL, is.Spell("DHCPv6"), is.Other().Spell("IPv6"), is.Other().Spell("kea-dhcp6"))
	}
	c.identified.Store(process)
	return nil
}

// probe returns which server answers when the one of a family is asked. Both have the commands of lease_cmds for both families, but each has only
// its own statistics. The listener of the HA hook may forbid these: it then also forbids the other family's pages.
func (c *Control) probe(ctx context.Context, asked scan.Family) (scan.Family, error) {
	other := asked.Other()
	name := other.Spell("pkt6-received")
	r, err := c.ask(ctx, asked, "statistic-get", map[string]any{"name": name})
	switch {
	case err == nil && strings.Contains(string(r.Arguments), name):
		return other, nil
	case errors.Is(err, ErrForbidden):
		page := map[string]any{"from": FirstPage, "limit": 1}
		if _, err := c.ask(ctx, asked, asked.Spell("lease6-get-page"), page); !errors.Is(err, ErrForbidden) {
			return asked, nil
		}
		if _, err := c.ask(ctx, other, other.Spell("lease6-get-page"), page); err == nil {
			return other, nil
		}
	case err != nil && !errors.Is(err, ErrUnsupported):
		return 0, err
	}
	return asked, nil
}

// MayMiss reports whether Kea's HA partner may give leases of which this Kea does not hear, as of its last answer. In the state partner-down
// it takes the partner for dead, and so does the agent.
func (c *Control) MayMiss() bool {
	h := c.Last.Load()
	return h != nil && !h.Informed() && h.PairState() != "partner-down" && h.PairState() != "partner-in-maintenance"
}
