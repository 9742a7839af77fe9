package iscdhcp

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestFixedHosts: dhcpd writes no leases of hosts that always get the same, and the source says how many there are.
func TestFixedHosts(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	write("more.conf", "host d { hardware ethernet 02:00:00:00:00:01; fixed-prefix6 2001:db8:100::/56; }")
	conf := write("dhcpd6.conf", `
host a { host-identifier option dhcp6.client-id 00:03; fixed-address6 2001:db8:1::10, 2001:db8:1::11; fixed-prefix6 2001:db8:200::/56; }
group { host b { fixed-address6 2001:db8:1::12; } }
shared-network x { subnet6 2001:db8:1::/64 { host c { fixed-address6 2001:db8:1::13; } } }
host e { hardware ethernet 02:00:00:00:00:02; }
host f { fixed-address 192.0.2.1; }
include "more.conf";
`)
	if warnings, err := CheckConfig(conf); len(warnings) != 1 || !errors.Is(warnings[0], ErrFixedHosts) || !strings.HasPrefix(warnings[0].Error(), "4 hosts") {
		t.Errorf("warnings %v, error %v, want 4 hosts", warnings, err)
	}
	source, err := New(Config{Leases: write("dhcpd6.leases", "authoring-byte-order little-endian;\n"), Config: conf})
	errtest.Must(t, err)
	f := &follower{source: source, sink: leasetest.NewSink(time.Now())}
	errtest.Must(t, f.readChanges(t.Context()))
	if c := source.Condition(); !strings.HasPrefix(c.Notice, "4 hosts") || c.Trouble != "" { // the agent is ready all the same
		t.Errorf("condition %+v", c)
	}
	errtest.Must(t, f.close())
	if warnings, err := CheckConfig(write("dhcpd6.conf", "subnet6 2001:db8:1::/64 { } host e { }")); len(warnings) > 0 || err != nil {
		t.Error(warnings, err)
	}
}

func TestLeadingZerosAreDecimal(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "dhcpd.conf")
	errtest.Must(t, os.WriteFile(conf, []byte(`subnet 192.000.002.000 netmask 255.255.255.000 { range 192.000.002.010 192.000.002.099; }
host a { fixed-address 192.000.002.051; }`), 0o600))
	c, err := readConfig(conf)
	errtest.Must(t, err)
	if got := fmt.Sprint(c.v4.Prefixes, c.v4.Ranges, c.v4.Fixed); got != "[192.0.2.0/24] [{192.0.2.10 192.0.2.99}] [192.0.2.51]" {
		t.Error(got)
	}
}
