package iscdhcp

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestReplacedWhileDHCPDRuns: somebody edits the lease file, and dhcpd goes on writing to the one that it has open. What it writes there counts, also
// in full statements and in the next Run, until dhcpd makes a new file.
func TestReplacedWhileDHCPDRuns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	source, err := New(Config{Leases: file})
	errtest.Must(t, err)
	sink := leasetest.NewSink(followNow)
	f := &follower{source: source, sink: sink}
	steps := 0
	look := func(what string, astray bool, want ...string) {
		t.Helper()
		errtest.Must(t, f.readChanges(t.Context()))
		seen := sink.Seen()
		var got []string
		for key := range seen.Leases {
			got = append(got, strings.TrimPrefix(key.Addr().String(), "2001:db8::"))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s: leases %v, want %v; steps %v", what, got, want, seen.Steps[steps:])
		}
		if notice := source.Condition().Notice; strings.Contains(notice, file+" was replaced while dhcpd runs") != astray {
			t.Errorf("%s: notice %q", what, notice)
		}
		steps = len(seen.Steps)
	}
	replace := func(text string) {
		t.Helper()
		errtest.Must(t, errors.Join(os.WriteFile(file+".new", []byte(text), 0o600), os.Rename(file+".new", file)))
	}
	edited := head + na('a', "a", "active", 1) + na('b', "b", "active", 1)
	replace(edited + na('c', "c", "active", 1))
	dhcpd, err := os.OpenFile(file, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	writes := func(text string) {
		t.Helper()
		_, err := dhcpd.WriteString(text)
		errtest.Must(t, err)
	}
	look("dhcpd's own", false, "a", "b", "c")
	replace(edited)
	look("c was taken out", false, "a", "b", "c")
	replace(edited + "\n")
	look("edited again", false, "a", "b", "c")
	writes(na('a', "a", "released", 2) + na('d', "d", "active", 2))
	look("dhcpd writes", true, "b", "c", "d")
	f.resyncDue = true
	look("a full statement", true, "b", "c", "d")
	replace(edited)
	look("edited once more", false, "a", "b", "c", "d") // nobody can know yet that this is not what dhcpd has written
	writes(na('e', "e", "active", 3))
	look("dhcpd writes again", true, "b", "c", "d", "e")

	errtest.Must(t, f.close())
	f = &follower{source: source, sink: sink}
	look("the next Run", true, "b", "c", "d", "e")
	writes(na('b', "b", "released", 4))
	look("dhcpd writes in it", true, "c", "d", "e")

	replace(head + na('d', "d", "active", 2) + na('e', "e", "active", 3))
	look("dhcpd makes a new file", false, "c", "d", "e")
	appendTo(t, file, na('e', "e", "released", 5)+na('1', "1", "active", 5))
	look("dhcpd writes to it", false, "1", "c", "d")
	replace(head + na('d', "d", "active", 2) + na('1', "1", "active", 5))
	if look("the next hour", false, "1", "c", "d"); len(source.formerFiles) != 1 {
		t.Errorf("%d replaced files are open, want one", len(source.formerFiles))
	}
	errtest.Must(t, errors.Join(f.close(), dhcpd.Close()))
}
