package iscdhcp

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPartThatCannotBeRead checks a configuration of which one part cannot be read. The subnets of the other parts must still become links. These
// links must have no pools, because a host in the unread part may have any address as its fixed address.
func TestPartThatCannotBeRead(t *testing.T) {
	const subnet = "subnet 192.0.2.0 netmask 255.255.255.0 { range 192.0.2.8 192.0.2.15; }"
	for text, want := range map[string]struct {
		links   int
		skipped string
	}{
		`include "/nowhere/key";` + subnet:  {1, "/nowhere/key"},
		`include "nowhere.key";` + subnet:   {1, "nowhere.key"},
		`ldap-server "localhost";` + subnet: {1, "does not read LDAP"},
		`ldap-server "localhost";`:          {0, "does not read LDAP"},
	} {
		conf := filepath.Join(t.TempDir(), "dhcpd.conf")
		errtest.Must(t, os.WriteFile(conf, []byte(text), 0o600))
		f := follow4(t, head+leaseBlock("12:00:00", "13:00:00", "active", client4), conf, at4("12:30:00"))
		links, known := f.links()
		c := f.source.Condition()
		if len(links) != want.links || known || len(links) > 0 && len(links[0].Pools) > 0 || c.Trouble != "" || !strings.Contains(leasetest.Skipped(c), want.skipped) {
			t.Errorf("%s: links %v, known %v, trouble %q, skipped %q", text, links, known, c.Trouble, leasetest.Skipped(c))
		}
	}
}
