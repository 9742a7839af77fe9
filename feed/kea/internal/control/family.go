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

// Identify learns whether the DHCPv6 or the DHCPv4 server answers, once for each Kea process. It returns an error if the source has the other
// family: that server would list no leases, and the cluster would treat the source's addresses as free.
//
// A control agent may be in front of both servers. It is asked for the source's family, or else for Prefer. It is asked for the other family only
// if it is not configured for the first: a server that is down does not show which one the operator means.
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

// probe sends a command to the server of one family, and returns the family of the server that answers. It asks for a statistic, because each server has
// only its own statistics, while both have all commands of lease_cmds. The listener of the HA hook may forbid statistics. Then probe asks for pages of
// leases, because that listener also forbids the other family's pages.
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

// MayMiss reports whether Kea's HA partner may give leases that this Kea does not get, as of Kea's last answer. In the state partner-down, Kea
// assumes that the partner is dead, and so does the agent.
func (c *Control) MayMiss() bool {
	h := c.Last.Load()
	return h != nil && !h.Informed() && h.PairState() != "partner-down" && h.PairState() != "partner-in-maintenance"
}
