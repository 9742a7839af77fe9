package iscdhcp

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestNameServer(t *testing.T) {
	const office = `failover peer "office" { secondary; peer address 192.0.2.1; } zone example. { primary 192.0.2.9; }`
	for config, want := range map[string]feed.ServerName{
		"":     {},
		office: {Name: "office-secondary", Servers: 2},
		office + `failover peer "b" { primary; peer address 192.0.2.1; }`: {Name: "office-secondary", Servers: 2},
		office + `failover peer "b" { primary; peer address 192.0.2.2; }`: {Name: "office-secondary", Servers: 3},
	} {
		s, err := New(Config{Leases: "absent", Config: writeConfig(t, config+subnet4)})
		errtest.Must(t, err)
		got := feed.NameServer(t.Context(), feed.Once(s))
		errtest.Must(t, os.Remove(s.config.Config))
		if later := s.NameServer(t.Context()); got != want || later != want {
			t.Errorf("%s: %+v, without the file %+v, want %+v", config, got, later, want)
		}
	}
}

func TestOnlyAWorkingPairSharesByUpdates(t *testing.T) {
	config := writeConfig(t, `failover peer "pair" { primary; }`+subnet4)
	for state, want := range map[string]bool{"normal": true, "partner-down": false, "communications-interrupted": false} {
		if p := follow4(t, head+pairState(state, "normal"), config, at4("12:30:00")).prove(""); p.ByUpdates != want ||
			p.PartnerDown != (state == "partner-down") || p.Contact.Equal(at4("12:00:01")) != want {
			t.Errorf("%s: %+v", state, p)
		}
	}
}

// The lease file has whole seconds. A contact that grew later would end a maintenance that began after it.
func TestContactIsNoLaterThanItsFirstRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := fmt.Sprintf("failover peer \"pair\" state {\n my state normal at epoch %d;\n partner state normal;\n}\n", time.Now().Unix())
		f := follow4(t, head+state, writeConfig(t, `failover peer "pair" { primary; }`+subnet4), time.Now())
		first := f.prove("").Contact
		<-time.After(2 * time.Second)
		if later := f.prove("").Contact; first.IsZero() || !later.Equal(first) {
			t.Errorf("the contact was at %v, and then at %v", first, later)
		}
	})
}

// TestDeletionIsNoRelease has the blocks that dhcpd 4.4 writes for a release, and twice when omshell sets state or ends.
func TestDeletionIsNoRelease(t *testing.T) {
	const whole, cut = "ends 6 2026/12/26 13:00:00;", "ends 6 2026/12/26 12:29:59;"
	const promised = " tsfp 6 2026/12/26 14:30:00;"
	block := func(ends, state string) string {
		return "lease 192.0.2.8 {\n starts 6 2026/12/26 12:00:00; " + ends + " binding state " + state + "; hardware ethernet 02:00:5e:00:53:08;\n}\n"
	}
	f := follow4(t, head+block(whole, "active"), "", at4("12:30:00"))
	errtest.Must(t, f.write(block(whole+promised, "expired")+block(whole+promised, "free"), os.O_APPEND))
	if got := f.ends(); len(got) > 0 {
		t.Errorf("an expiry by a clock that was ahead is reported: %s", got)
	}
	for blocks, want := range map[string]string{
		block(cut, "released") + block(cut, "free"): "RELEASED",
		block(cut, "free"):                          "RELEASED",
		strings.Repeat(block(whole, "released"), 2): "DELETED",
		strings.Repeat(block(whole, "reset"), 2):    "DELETED",
		strings.Repeat(block(cut, "expired"), 2):    "DELETED",
		strings.Repeat(block("", "free"), 2):        "DELETED",
		block(whole+promised, "free"):               "DELETED", // the only block that the failover partner writes for a deletion
	} {
		f := follow4(t, head+block(whole, "active"), "", at4("12:30:00"))
		errtest.Must(t, f.write(blocks, os.O_APPEND))
		if got := strings.Join(slices.Compact(f.ends()), ", "); got != "REASON_"+want+" 192.0.2.8/32" {
			t.Errorf("%s%s, want %s", blocks, got, want)
		}
	}
}
