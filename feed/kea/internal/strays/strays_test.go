package strays_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLeasesOfSubnetsNumberedAgain has the same leases beside configurations that number their subnets in other ways. What a lease of a
// shared network names is a matter of that network alone.
func TestLeasesOfSubnetsNumberedAgain(t *testing.T) {
	lease := func(address, subnet string) string {
		fields := map[string]string{"address": address, "subnet_id": subnet}
		if strings.HasSuffix(address, "::") {
			fields["lease_type"], fields["prefix_len"] = "2", "64"
		}
		return keatest.SampleRow(fields)
	}
	leases := keatest.WriteFile(t, "leases.csv", keatest.SampleHeader+lease("2001:db8:a::1", "1")+lease("2001:db8:b::1", "2")+lease("2001:db8:8000:b01::", "2")+
		lease("2001:db8:9999::", "2")+lease("2001:db8:c::1", "3"))
	subnet := func(id, name string) string {
		return `{ "id": ` + id + `, "subnet": "2001:db8:` + name + `::/64", "pd-pools": [ { "prefix": "2001:db8:8000:` + name + `00::", "prefix-len": 56, "delegated-len": 64 } ] }`
	}
	config := func(subnets ...string) string { return `"subnet6": [ ` + strings.Join(subnets, ", ") + ` ]` }
	reserves, elsewhere := `"reservations": [ { "prefixes": [ "2001:db8:8000:b01::/64" ] } ]`, strings.Replace(subnet("3", "c"), "8000:c00", "8000:b00", 1)
	for name, tc := range map[string]struct{ subnets, want string }{
		"as they were":                           {config(subnet("1", "a"), subnet("2", "b"), subnet("3", "c")), ""},
		"the first deleted":                      {config(subnet("1", "b"), subnet("2", "c")), ": 4"},
		"one put in front":                       {config(subnet("1", "d"), subnet("2", "a"), subnet("3", "b"), subnet("4", "c")), ": 4"},
		"one without an id":                      {config(subnet("1", "a"), subnet("2", "b"), `{ "subnet": "2001:db8:c::/64" }`), ""},
		"one pool in two subnets":                {config(subnet("1", "a"), subnet("2", "b"), strings.Replace(subnet("3", "c"), "8000:c00", "8000:b00", 1)), ""},
		"a global reservation":                   {`"reservations": [ { "ip-addresses": [ "2001:db8:c::1" ] } ], ` + config(subnet("1", "a"), subnet("2", "b"), subnet("3", "d")), ""},
		"reserved in the pool of another subnet": {config(subnet("1", "a"), `{ `+reserves+`, "id": 2, "subnet": "2001:db8:b::/64" }`, elsewhere), ""},
		"reserved by another subnet":             {config(subnet("1", "a"), `{ "id": 2, "subnet": "2001:db8:b::/64" }`, strings.Replace(elsewhere, "{", "{ "+reserves+",", 1)), ": 1"},
		"one shared network":                     {`"shared-networks": [ { "name": "x", ` + config(subnet("3", "a"), subnet("1", "b"), subnet("2", "c")) + ` } ]`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			m, err := kea.NewMemfile(kea.Config{Files: []string{leases}, KeaConfig: keatest.WriteFile(t, "kea.conf", `{ "Dhcp6": { `+tc.subnets+` } }`),
				Logger: slog.New(slog.NewTextHandler(&log, nil))})
			errtest.Must(t, err)
			for range 2 {
				errtest.Must(t, m.Run(t.Context(), &keatest.Recorder{Time: time.Unix(0, 0)}))
			}
			if c := m.Condition(); c.Trouble != "" || (c.Notice == "") != (tc.want == "") || !strings.HasSuffix(c.Notice, tc.want) {
				t.Errorf("trouble %q and notice %q, want only a notice that ends in %q", c.Trouble, c.Notice, tc.want)
			}
			if n := strings.Count(log.String(), "the id of a subnet"); n > 1 || (n == 1) != (tc.want != "") {
				t.Errorf("logged %d times", n)
			}
		})
	}
}
