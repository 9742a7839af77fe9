package iscdhcp

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/fsm/binding"
)

// TestLifetimesEndWhenDHCPDSays: whatever dhcpd writes beside an end, the lease is in force until then.
func TestLifetimesEndWhenDHCPDSays(t *testing.T) {
	const infinite = binding.Infinity
	address := func(state string, preferred, valid uint32, ends string) string {
		return fmt.Sprintf("iaaddr 2001:db8::a { binding state %s; preferred-life %d; max-life %d; ends %s; }", state, preferred, valid, ends)
	}
	for name, tc := range map[string]struct {
		block            string
		transaction      int64
		preferred, valid uint32
	}{
		"an ordinary lease":                            {"cltt epoch 10000; " + address("active", 3000, 7200, "epoch 17200"), 10000, 3000, 7200},
		"the newest exchange was about another":        {"cltt epoch 12000; " + address("active", 3000, 7200, "epoch 17200"), 10000, 3000, 7200},
		"max-life was lowered since, halfway":          {"cltt epoch 53200; " + address("active", 2250, 3600, "epoch 96400"), 53200, 41850, 43200},
		"the same, and one never gets old":             {"cltt epoch 53200; " + address("active", infinite, 3600, "epoch 96400"), 53200, 43200, 43200},
		"another one has expired, this was renewed":    {"cltt epoch 10000; iaaddr 2001:db8::b { binding state expired; preferred-life 0; max-life 7200; ends epoch 17200; } " + address("active", 3000, 7200, "epoch 20800"), 13600, 3000, 7200},
		"max-life has become longer than the epoch":    {"cltt epoch 10000; " + address("active", 3000, 1<<31-2, "epoch 17200"), 10000, 3000, 7200},
		"max-life has become infinite":                 {"cltt epoch 10000; " + address("active", infinite, infinite, "epoch 17200"), 10000, 7200, 7200},
		"it is infinite":                               {"cltt epoch 10000; " + address("active", 3000, infinite, "never"), 10000, 3000, infinite},
		"it was infinite, and will not be":             {"cltt epoch 10000; " + address("active", 3000, 3600, "never"), 10000, 3000, infinite},
		"it is infinite, as old releases of dhcpd say": {"cltt epoch 10000; " + address("active", infinite, infinite, "epoch 4294977295"), 10000, infinite, infinite},
		"preferred for longer than it is valid":        {"cltt epoch 10000; " + address("active", 9000, 7200, "epoch 17200"), 10000, 7200, 7200},
	} {
		leases, problems := readAll(true, head+"ia-na 01:00:00:00:00:02 { "+tc.block+" }\n")
		if len(leases) == 0 || len(problems) > 0 {
			t.Errorf("%s: %d leases, problems %v", name, len(leases), problems)
			continue
		}
		l := leases[len(leases)-1]
		if l.transaction != tc.transaction || l.preferred != tc.preferred || l.valid != tc.valid {
			t.Errorf("%s: transaction %d, preferred %d, valid %d, want %+v", name, l.transaction, l.preferred, l.valid, tc)
		}
		if l.valid != infinite && (l.transaction+int64(l.valid) != l.ends || !l.activeAt(l.ends-1) || l.activeAt(l.ends)) {
			t.Errorf("%s: it does not end at %d", name, l.ends)
		}
	}
}

// TestRenewedLeaseOfAnOldAssociation: a client had two prefixes, and renewed one. When the other runs out, dhcpd writes both, with the time at
// which the client got them. That is no news of the first.
func TestRenewedLeaseOfAnOldAssociation(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	prefix := func(n int, state, ends string) string {
		return fmt.Sprintf("  iaprefix 2001:db8:%d::/48 {\n    binding state %s;\n    preferred-life 3600;\n    max-life 7200;\n    ends 1 2026/11/23 %s:00;\n  }\n", n, state, ends)
	}
	association := func(cltt, prefixes string) string {
		return "ia-pd 01:00:00:00:00:02 {\n  cltt 1 2026/11/23 " + cltt + ":00;\n" + prefixes + "}\n\n"
	}
	appendTo(t, file, head+association("07:20", prefix(1, "active", "09:20")+prefix(2, "active", "09:20"))+association("09:10", prefix(1, "active", "11:10")))
	r := run(t, Config{Leases: file}, followNow)
	before := r.sink.Seen()
	appendTo(t, file, association("07:20", prefix(1, "active", "11:10")+prefix(2, "expired", "09:20")))
	after := r.look(doorbell.Changed)
	requireSteps(t, after.Steps, len(before.Steps), "upsert 2001:db8:1::/48")
	for key, was := range before.Leases {
		if is := after.Leases[key]; is.Lease == nil || is.Stamp != was.Stamp || is.Valid != was.Valid || !is.Transaction.Equal(was.Transaction) {
			t.Errorf("%v is %v, was %v", key, is, was)
		}
	}
}
