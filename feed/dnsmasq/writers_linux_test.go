package dnsmasq

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestBackupLacksOneClient: dnsmasq has no script, and gets a backup that lacks only its newest client. That has the same text as the file
// after the client's release, but only the release ends the lease.
func TestBackupLacksOneClient(t *testing.T) {
	if _, err := exec.LookPath("dnsmasq"); err != nil {
		t.Skip("dnsmasq is not here (Debian package dnsmasq-base)")
	}
	for name, steps := range map[string]string{
		"released":                                  "release",
		"released after a restart":                  "stop, start, release",
		"released after the agent's restart":        "agent stops, agent starts, release",
		"restored":                                  "stop, restore",
		"restored while dnsmasq runs":               "restore",
		"restored after the agent's restart":        "agent stops, agent starts, restore",
		"restored after a power failure":            "agent stops, stop, agent starts, restore",
		"restored while the agent does not run":     "agent stops, stop, restore, start, agent starts",
		"restored, and the agent has no state file": "agent stops, state is lost, agent starts, stop, restore",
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
				errtest.Must(t, err)
				errtest.Must(t, sink.Await(ctx, "the lease", func(seen leasetest.Seen) bool { return len(seen.Leases) == n }))
				return c, reply
			}
			restored, statements := false, 0
			awaitStatement := func() {
				errtest.Must(t, sink.Await(ctx, "a statement", func(seen leasetest.Seen) bool { return seen.Resyncs > 0 }))
				statements = sink.Seen().Resyncs
			}
			awaitStatement()
			lease(1)
			backup, err := os.ReadFile(s.leases)
			errtest.Must(t, err)
			errtest.Must(t, untilSecond(ctx, time.Now().Add(time.Second)))
			newest, reply := lease(2)
			for step := range strings.SplitSeq(steps, ", ") {
				switch step {
				case "agent stops":
					stop()
				case "state is lost":
					errtest.Must(t, os.Remove(s.state))
				case "agent starts":
					_, sink, stop = follow(t, config)
					if statements = 0; !restored {
						awaitStatement()
					}
				case "stop":
					s.process.Stop(limit)
				case "start":
					s.start()
				case "restore":
					errtest.Must(t, os.WriteFile(s.leases, backup, 0o644))
					restored = true
				case "release":
					_, err = newest.Tell(ctx, dhcpv6.MessageTypeRelease, reply)
					errtest.Must(t, err)
				default:
					t.Fatalf("no step %q", step)
				}
			}
			errtest.Must(t, sink.Await(ctx, "an end or a statement", func(seen leasetest.Seen) bool { return len(seen.Ends) > 0 || seen.Resyncs > statements }))
			if seen := sink.Seen(); (len(seen.Ends) == 0) != restored {
				t.Errorf("ends %v; %v", seen.Ends, seen.Steps)
			}
		})
	}
}

// TestCopyIsClosedLate: dnsmasq has stopped, and a program writes a backup and closes it only later, as an editor or ssh may. Until then the
// agent must not take that program for dnsmasq.
func TestCopyIsClosedLate(t *testing.T) {
	const backup = "duid 00:01\n0 1 2001:db8::1 * 00:02:00:01\n"
	path := filepath.Join(t.TempDir(), "leases")
	write := func(text string) *os.File {
		file, err := os.Create(path)
		errtest.Must(t, err)
		_, err = file.WriteString(text)
		errtest.Must(t, err)
		return file
	}
	source, err := New(Config{Leases: path})
	errtest.Must(t, err)
	sink := leasetest.NewSink(time.Time{})
	f := &follower{source: source, sink: sink}
	defer f.closeFile()
	settle := func() {
		errtest.Must(t, f.checkFile(t.Context()))
		f.readAt, f.waitingSince = f.readAt.Add(-settleTime), time.Now().Add(time.Hour) // however slow this machine is
		errtest.Must(t, f.checkFile(t.Context()))
	}
	dnsmasq := write(backup + "0 2 2001:db8::2 * 00:02:00:02\n")
	settle()
	errtest.Must(t, dnsmasq.Close())
	copying := write(backup)
	settle()
	errtest.Must(t, copying.Close())
	settle()
	if seen := sink.Seen(); len(seen.Leases) != 2 || source.Totals().Files != 2 {
		t.Errorf("%d files were believed; %v", source.Totals().Files, seen.Steps)
	}
}
