package iscdhcp

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestLongestLease(t *testing.T) {
	const four, six = "subnet 192.0.2.0 netmask 255.255.255.0 ", "subnet6 2001:db8::/64 "
	for text, want := range map[string]uint32{
		four + "{ max-lease-time 20; }":                                 86400,
		"max-lease-time 20;" + four + "{ pool { max-lease-time 90; } }": 90,
		four + "{ max-lease-time 4294967295; } max-lease-time 20;":      20,
		six + "{ default-lease-time 20; }":                              43200,
		"default-lease-time 20;" + six + "{}":                           20,
	} {
		path := filepath.Join(t.TempDir(), "conf")
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
		c, err := readConfig(path)
		errtest.Must(t, err)
		if got := c.longestLease(); got != want {
			t.Errorf("%s: %d, want %d", text, got, want)
		}
	}
}
