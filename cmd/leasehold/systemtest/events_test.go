package systemtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/events"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
)

// inBackground runs a command until kill is called, or the test ends.
func inBackground(t testing.TB, args ...string) (stdout *logtest.Buffer, kill func()) {
	t.Helper()
	cmd, stdout := exec.Command(clitest.Binary(t), args...), &logtest.Buffer{}
	cmd.Stdout, cmd.Stderr = stdout, t.Output()
	errtest.Must(t, cmd.Start())
	kill = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	t.Cleanup(kill)
	return stdout, kill
}

// awaitEvents waits for as many events as are wanted, and compares their kinds, reasons and addresses.
func awaitEvents(t *testing.T, out *logtest.Buffer, want ...string) []events.Object {
	t.Helper()
	clitest.Until(t, clitest.Deadline(t, time.Minute), fmt.Sprintf("there are the events %q", want), func() bool { return strings.Count(out.String(), "\n") >= len(want) })
	got, lines := make([]events.Object, len(want)), json.NewDecoder(strings.NewReader(out.String()))
	for i := range got {
		e := &got[i]
		if errtest.Must(t, lines.Decode(e)); strings.TrimSpace(e.Event+" "+e.Reason+strings.TrimPrefix(e.Address, "2001:db8:1000")) != want[i] {
			t.Fatalf("got\n%swant %q", out, want)
		}
	}
	return got
}

func TestEventsGoOnAtAnyNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	push := func(lines string) {
		if status, _, errs := pushed(t, c, lines, "--source", "kea"); status != 0 {
			t.Fatal(errs)
		}
	}
	follow := func(args ...string) *logtest.Buffer {
		out, _ := inBackground(t, append([]string{"events", "--json", "--cluster", strings.Join(c.GRPC(), ",")}, args...)...)
		return out
	}
	onPort := func(port, age int) string {
		return fmt.Sprintf(`,"last_transaction":%d,"relays":[{"link":"2001:db8:1000::ff","peer":"fe80::1","options":[{"code":18,"data":"3%d"}]}]`, time.Now().Unix()-int64(age), port)
	}
	push(pushLine(1, onPort(1, 30)))
	out, state := follow("--from", "0"), []string{"gap state-follows", "begin present::1", "gap state-complete"}
	awaitEvents(t, out, state...)
	push(pushLine(2, ""))
	position := awaitEvents(t, out, append(state, "begin ::2")...)[3].Position

	errtest.Must(t, c.Nodes[0].Kill())
	push(pushLine(1, onPort(1, 20)) + pushLine(1, onPort(2, 10)) + `{"change":"end","reason":"released","address":"2001:db8:1000::2"}`)
	awaitEvents(t, out, append(state, "begin ::2", "move line::1", "end released::2")...)
	renewal := awaitEvents(t, follow("--from", position, "--renewals"), "renew ::1", "move line::1", "end released::2")[0]
	awaitEvents(t, follow("--from", renewal.Position), "move line::1", "end released::2")
	awaitEvents(t, follow("--from", "1-1-1"), state...)
}

// TestHistoryOfHostileNames also checks the roles, and the audit log.
func TestHistoryOfHostileNames(t *testing.T) {
	t.Parallel()
	r, as := newUICluster(t)
	if status, out, errs := clitest.Run(t, append([]string{"events", "--from", "0"}, as("wall")...)...); status == 0 || out != "" || !strings.Contains(errs, "support") {
		t.Errorf("a reader got status %d: %s%s", status, out, errs)
	}
	ctx, file := clitest.Deadline(t, time.Minute), r.path("history.db")
	archive := append([]string{"archive", "--file", file, "--keep", "1d"}, as("desk")...)
	inBackground(t, archive...)
	printed, _ := inBackground(t, append([]string{"events", "--from", "0"}, as("desk")...)...)
	history := func(args ...string) string {
		_, out, _ := clitest.Run(t, append([]string{"history", "=1+1", "--file", file}, args...)...)
		return out
	}
	clitest.Until(t, ctx, "the lease is known", func() bool {
		return strings.Contains(history(), uiLease) && strings.Contains(printed.String(), "state-complete")
	})
	for want, out := range map[string]string{"host_name 'evil<img src": printed.String(), " evil<img src": history(), ",'=1+1,": history("--csv"), `"port":"=1+1"`: history("--json"),
		"from the archive": startUI(t, append(as("desk"), "--history", file)...).get("search?q="+uiLease, http.StatusOK, "evil&lt;img")} {
		if !strings.Contains(out, want) || strings.Contains(out, "\u202e") || strings.Contains(out, "<html") && strings.Contains(out, "evil<") {
			t.Errorf("want %q, and the names as text:\n%s", want, out)
		}
	}
	if status, out, _ := clitest.Run(t, "history", uiLease, "--file", file, "--at", time.Now().Format(time.RFC3339)); status != 5 ||
		!strings.Contains(out, ": not recorded\n\nLEAD, NOT PROVEN: "+uiLease) {
		t.Errorf("without a proof: status %d\n%s", status, out)
	}
	if status, _, errs := clitest.Run(t, archive...); status == 0 || !strings.Contains(errs, "another archive") {
		t.Errorf("a second archive on the file: status %d: %s", status, errs)
	}
	clitest.Until(t, ctx, "the audit log has the reader, and doctor the archive", func() bool {
		log, _ := os.ReadFile(r.path("audit.log"))
		_, findings, _ := clitest.Run(t, append([]string{"doctor", "--json"}, as("alice")...)...)
		return regexp.MustCompile(`desk.*follow events|follow events.*desk`).Match(log) && strings.Contains(findings, "archive-without-proof")
	})
}
