package iscdhcp

import (
	"os"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestAwayByFamily: both families are away without the lease file. While the file is being written, only IPv4 is.
func TestAwayByFamily(t *testing.T) {
	for ipv4, text := range map[bool]string{false: head + na('a', "a", "active", 1), true: head + leaseBlock("12:00:00", "13:00:00", "active", client4)} {
		f := follow4(t, text, "", at4("12:30:00"))
		if c := f.source.Condition(); c.Away || f.source.IPv4() != ipv4 {
			t.Fatalf("IPv4 %v, at rest: %+v", ipv4, c)
		}
		if err, c := f.write("", os.O_TRUNC), f.source.Condition(); err == nil || c.Away != ipv4 || c.Trouble != "" || c.Notice != "" {
			t.Errorf("IPv4 %v, empty file: %v, %+v", ipv4, err, c)
		}
		errtest.Must(t, os.Remove(f.source.config.Leases))
		f.reportReadResult(os.ErrNotExist)
		if c := f.source.Condition(); !c.Away || c.Trouble == "" {
			t.Errorf("IPv4 %v, no file: %+v", ipv4, c)
		}
	}
}

// TestBadConfigurationMissesNoLeases: without dhcpd's configuration only the links are lacking.
func TestBadConfigurationMissesNoLeases(t *testing.T) {
	f := follow4(t, head+leaseBlock("12:00:00", "13:00:00", "active", client4), "testdata/none.conf", at4("12:30:00"))
	if c := f.source.Condition(); c.Away || c.Trouble != "" || !strings.Contains(leasetest.Skipped(c), "none.conf") {
		t.Errorf("%+v", c)
	}
}
