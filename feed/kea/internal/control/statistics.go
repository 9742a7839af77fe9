package control

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// StatisticsMost is the most subnets for which all statistics are read at once. Kea writes up to 20 values of each, and answers no client meanwhile.
const StatisticsMost = 1000

// Granted returns how many leases Kea has given since it was started.
func (c *Control) Granted(ctx context.Context) (n int64, err error) {
	names := []string{"cumulative-assigned-nas", "cumulative-assigned-pds"}
	if c.Family.Get() == scan.IPv4 {
		names = []string{"cumulative-assigned-addresses"}
	}
	for _, name := range names {
		all, err := c.Statistics(ctx, name)
		if err != nil {
			return 0, err
		}
		n += all[name].Value()
	}
	return n, nil
}

// Assigned returns how many leases and declined addresses Kea counts in all subnets, and the result of Granted. Kea keeps this count in its memory,
// so it stays when the database loses leases.
func (c *Control) Assigned(ctx context.Context) (n, granted int64, err error) {
	all, err := c.Statistics(ctx, "")
	addresses, given := c.Spell("].assigned-nas"), c.Spell("cumulative-assigned-nas")
	for name, samples := range all {
		value := samples.Value()
		subnet := strings.HasPrefix(name, "subnet[") && !strings.Contains(name, "pool[") // since 2.6 there are those of pools, too
		switch {
		case subnet && (strings.HasSuffix(name, addresses) || strings.HasSuffix(name, "].assigned-pds")):
			n += value
		case name == given || name == "cumulative-assigned-pds":
			granted += value
		}
	}
	return n, granted, err
}

// LoadMemory returns a number for the time when Kea loaded its leases, or 0 if Kea does not show that to the microsecond. Every agent gets the same
// number: Kea counts the addresses of a subnet when it reads its configuration, and the statistic has that time.
func (c *Control) LoadMemory(ctx context.Context, links []binding.Link) uint64 {
	if len(links) == 0 || len(links[0].Names) == 0 {
		return 0
	}
	name := "subnet[" + links[0].Names[0] + c.Spell("].total-nas")
	r, err := c.Ask(ctx, "statistic-get", map[string]any{"name": name})
	var content map[string][][]json.RawMessage
	if err != nil || json.Unmarshal(r.Arguments, &content) != nil || len(content[name]) != 1 || len(content[name][0]) != 2 {
		return 0
	}
	return xxhash.Sum64(content[name][0][1]) | 1
}

// Samples is how many values of a statistic Kea keeps by default.
const Samples = 20

// Statistic is the values that one of Kea's statistics had, the newest first. Kea adds one with each change.
type Statistic []Sample

// Sample is one value of a Statistic.
type Sample struct {
	Value int64
	Time  string // Kea's local time, to the microsecond; only compared for equality
}

// Value returns the present value; 0 if Kea does not have the statistic.
func (s Statistic) Value() int64 { return s.newest().Value }

// Time returns when the statistic changed last; empty if Kea does not have it.
func (s Statistic) Time() string { return s.newest().Time }

func (s Statistic) newest() Sample {
	if len(s) == 0 {
		return Sample{}
	}
	return s[0]
}

// Since returns by how much the statistic went up and down in all, since the sample of a time. whole is false if Kea no longer has that
// sample: then the sums are of those that it has.
func (s Statistic) Since(time string) (up, down int64, whole bool) {
	for i := range s {
		if s[i].Time == time {
			return up, down, true
		}
		if i+1 < len(s) {
			step := s[i].Value - s[i+1].Value
			up, down = up+max(step, 0), down+max(-step, 0)
		}
	}
	return up, down, false
}

// Statistics asks Kea for the statistic of a name, or for all if name is empty. It returns those that are whole numbers, by name.
func (c *Control) Statistics(ctx context.Context, name string) (map[string]Statistic, error) {
	command, arguments := "statistic-get-all", any(nil)
	if name != "" {
		command, arguments = "statistic-get", map[string]any{"name": name}
	}
	r, err := c.Ask(ctx, command, arguments)
	if err != nil {
		return nil, err
	}
	var content map[string][][]json.RawMessage
	if err := json.Unmarshal(r.Arguments, &content); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", command, ErrReply, err)
	}
	all := map[string]Statistic{}
	for name, samples := range content {
		for _, pair := range samples {
			var s Sample
			if len(pair) == 2 && json.Unmarshal(pair[0], &s.Value) == nil {
				s.Time = string(pair[1])
				all[name] = append(all[name], s)
			}
		}
	}
	return all, nil
}

// Received returns how many messages Kea has got from clients.
func (c *Control) Received(ctx context.Context) (int64, error) {
	name := c.Spell("pkt6-received")
	all, err := c.Statistics(ctx, name)
	if err == nil && len(all[name]) == 0 {
		err = fmt.Errorf("statistic-get: %w: no %s in it", ErrReply, name)
	}
	return all[name].Value(), err
}
