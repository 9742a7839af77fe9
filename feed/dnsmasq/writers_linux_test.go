package dnsmasq

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// TestBackupLacksOneClient: dnsmasq has no script, and gets a backup that lacks only its newest client. That has the same text as the file
// after the client's release, but only the release ends the lease.
func TestBackupLacksOneClient(t *testing.T) {
	if _, err := exec.LookPath("dnsmasq"); err != nil {
		t.Skip("dnsmasq is not here (Debian package dnsmasq-base)")
	}
	for name, tc := range map[string]struct{ late, restart, restore, away bool }{
		"released":                              {},
		"released after a restart":              {restart: true},
		"restored":                              {restart: true, restore: true},
		"restored while dnsmasq runs":           {restore: true},
		"restored, and the agent saw no write":  {restart: true, restore: true, late: true},
		"restored while the agent does not run": {restart: true, restore: true, away: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			lab := netlab.New(t)
			s := newServer(t, lab)
			s.process.Stop(limit)
			s.arguments = slices.DeleteFunc(s.arguments, func(a string) bool { return strings.Contains(a, "-script") })
			s.start()
			config := Config{Leases: s.leases, State: s.state}
			_, sink, stop := follow(t, config)
			defer func() { stop() }()
			relay := socket(t, lab.Host("relay"), "[::]:547")
			lease := func(n int) (*leasetest.Client, *dhcpv6.Message) {
				c := s.relayed(relay, n, "2001:db8:1000::1")
				reply, err := c.Lease(ctx)
				must(t, err)
				must(t, sink.Await(ctx, "the lease", func(seen leasetest.Seen) bool { return len(seen.Leases) == n }))
				return c, reply
			}
			lease(1)
			backup, err := os.ReadFile(s.leases)
			must(t, err)
			must(t, untilSecond(ctx, time.Now().Add(time.Second)))
			newest, reply := lease(2)
			if tc.late {
				stop()
				_, sink, stop = follow(t, config)
			}
			must(t, sink.Await(ctx, "a statement", func(seen leasetest.Seen) bool { return seen.Resyncs > 0 }))
			before := sink.Seen().Resyncs

			if tc.away {
				stop()
			}
			if tc.restart {
				s.process.Stop(limit)
			}
			if tc.restore {
				must(t, os.WriteFile(s.leases, backup, 0o644))
			}
			if tc.restart {
				s.start()
			}
			if tc.away {
				_, sink, stop = follow(t, config)
				before = 0
			}
			if !tc.restore {
				_, err = newest.Tell(ctx, dhcpv6.MessageTypeRelease, reply)
				must(t, err)
			}

			must(t, sink.Await(ctx, "an end or a statement", func(seen leasetest.Seen) bool { return len(seen.Ends) > 0 || seen.Resyncs > before }))
			seen := sink.Seen()
			_, kept := seen.Leases[netip.PrefixFrom(leasetest.Address(reply), 128)]
			if ended := len(seen.Ends) > 0; ended == tc.restore || !tc.away && kept != tc.restore {
				t.Errorf("kept: %v; %v", kept, seen.Steps)
			}
		})
	}
}
