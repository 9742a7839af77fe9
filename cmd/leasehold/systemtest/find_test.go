package systemtest

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestFind has a help desk look for a customer, also without a quorum. Its interface-id is a formula.
func TestFind(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit.log")
	c := startCluster(t, 3, "audit.file="+audit)
	const relayed = `,"sender":"2001:db8:7::1","relays":[{"link":"2001:db8:1000::","peer":"fe80::1","options":[{"code":18,"data":"3d312b31"}]}]`
	if status, _, errs := pushed(t, c, pushLine(1, relayed)+pushLine(2, ""), "--source", "script"); status != 0 {
		t.Fatal(errs)
	}
	says := func(wantStatus int, want string, args ...string) (out string) {
		t.Helper()
		said := ""
		defer func() { t.Logf("leasehold %q:\n%s%s", args, out, said) }()
		clitest.Until(t, clitest.Deadline(t, time.Minute), "the command says "+want, func() bool {
			var status int
			status, out, said = clitest.Run(t, slices.Concat(args, []string{"--cluster", strings.Join(c.GRPC(), ",")})...)
			return status == wantStatus && strings.Contains(out+said, want)
		})
		return out
	}
	says(0, "", "relays", "add", "bng-7", "2001:db8:7::1")
	says(0, "bng-7  address 2001:db8:7::1  link-address 2001:db8:1000::  port (interface-id) =1+1", "find", "0200.0000.0001")
	says(0, "no relay data", "find", "2001:db8:1000::2")
	says(3, "read as the MAC address 02:00:00:00:00:09", "find", "02-00-00-00-00-09")
	says(1, "empty", "find")
	says(0, "script  relay bng-7  port =1+1\n", "bindings")
	says(0, ",script,bng-7,2001:db8:1000::,'=1+1,\n", "bindings", "--csv")
	if status, _, errs := pushed(t, c, says(0, `"data":"3d312b31"`, "bindings", "--json", "--relay-data"), "--source", "script"); status != 0 {
		t.Errorf("feed push does not take what bindings prints: %s", errs)
	}

	var found, asked map[string]any
	errtest.Must(t, json.Unmarshal([]byte(says(0, `"matched":"interface-id"`, "find", "=1+", "--json")), &found))
	clitest.Until(t, clitest.Deadline(t, time.Minute), "a relay's query is answered", func() bool {
		_, out, _ := clitest.Run(t, "query", "address", "2001:db8:1000::1", "--relay-data", "--json", "--server", strings.Join(c.Leasequery(), ","))
		return json.Unmarshal([]byte(out), &asked) == nil
	})
	for key, want := range asked {
		got, _ := json.Marshal(found[key])
		if want, _ := json.Marshal(want); found[key] == nil || key != "addresses" && key != "last_transaction_seconds" && string(got) != string(want) {
			t.Errorf("find has %s = %s, query has %s", key, got, want)
		}
	}

	_, err := nodeclient.Find(t.Context(), &cli.AdminCall{Cluster: c.GRPC()}, &adminv1.FindRequest{Text: "02:00:00:00:00:01", Person: "carol"})
	errtest.Must(t, err)
	log, err := os.ReadFile(audit)
	errtest.Must(t, err)
	if !strings.Contains(string(log), `"action":"search","on":"a MAC address","for":"carol"`) || strings.Contains(string(log), "00:00:00:01") || strings.Contains(string(log), "=1+") {
		t.Errorf("the audit log:\n%s", log)
	}

	requireSameState(t, c)
	errtest.Must(t, c.Nodes[0].Kill())
	errtest.Must(t, c.Nodes[1].Kill())
	says(0, "it is from the copy of node3, which is ", "find", "0200.0000.0001")
	says(0, `"stale_seconds":`, "find", "0200.0000.0001", "--json")
	says(0, "2001:db8:1000::1", "find", "--relay", "bng-7")
	startUI(t, "--cluster", c.Nodes[2].GRPC).get("leases?relay=bng-7&format=csv", http.StatusUnprocessableEntity, "No leader has confirmed")

	// After a start alone, the leases are only in the node's log.
	errtest.Must(t, c.Nodes[2].Kill())
	errtest.Must(t, c.Nodes[2].Start())
	says(0, "port (interface-id) =1+1", "find", "0200.0000.0001")
	says(0, "script  2 ", "sources")
	says(1, "--consistent=false", "bindings")
	says(0, "2001:db8:1000::2", "bindings", "--consistent=false")
	says(1, "node3 gives partial answers for another 23 h", "doctor", "--json")
	says(0, "node1 does not answer, so what it was asked is missing: dial tcp", "relays")
}
