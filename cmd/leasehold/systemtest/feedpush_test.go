package systemtest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// linesRefused is the exit status of feed push when everything was taken but some lines.
const linesRefused = 3

// pushed runs `leasehold feed push` with an input, and gives its exit status and what it printed.
func pushed(t *testing.T, c *localcluster.Cluster, in string, args ...string) (status int, out, errs string) {
	t.Helper()
	cmd := exec.CommandContext(clitest.Deadline(t, time.Minute), clitest.Binary(t), append([]string{"feed", "push", "--cluster", strings.Join(c.GRPC(), ",")}, args...)...)
	var stdout, stderr strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(in), &stdout, &stderr
	err := cmd.Run()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()
}

func pushLine(n int, more string) string {
	return fmt.Sprintf(`{"address":"2001:db8:1000::%x","duid":"00:03:00:01:02:00:00:00:00:%02x","iaid":1,"preferred":3600,"valid":7200%s}`+"\n", n, n, more)
}

// TestFeedPush feeds a real cluster with lines, good and bad, and as full statements, and copies what it has.
func TestFeedPush(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	at := time.Now().Add(-time.Minute).Unix()
	old := fmt.Sprintf(`,"last_transaction":%d.5`, at) // in the middle of a second: the cluster's clock may differ by some milliseconds
	in := pushLine(1, old) + pushLine(2, `,"vaild":1`) + "#\n" + pushLine(3, old) + `{"address":` + "\n" + pushLine(4, `,"iaid":-1`) + `{"prefix":"2001:db8:8000::/56","duid":"0003","iaid":7,"valid":4294967295}`
	status, out, errs := pushed(t, c, in, "--source", "script", "--ack")
	if status != linesRefused || !strings.Contains(errs, "3 of 6 lines refused") || !strings.Contains(errs, "line=2 field=vaild") || !strings.Contains(errs, "line=6 field=iaid") {
		t.Errorf("status %d\n%s", status, errs)
	}
	want := []string{`{"refused":2,"field":"vaild","error":"bad line: no such member"}`, `{"acknowledged":7}`}
	for _, w := range want {
		if !strings.Contains(out, w+"\n") {
			t.Errorf("no line %s in\n%s", w, out)
		}
	}
	first := clitest.JSONLines(t, c.Nodes[1], "bindings")
	var told struct {
		At int64 `json:"last_transaction"`
	}
	err := json.Unmarshal([]byte(first[0]), &told) // its time travels as an age, and on a busy machine may be long under way
	if err != nil || len(first) != 3 || told.At < at || told.At > at+10 || !strings.Contains(first[2], `"prefix":"2001:db8:8000::/56"`) {
		t.Errorf("bindings:\n%s", strings.Join(first, "\n"))
	}

	// What is printed can be read back, and changes nothing. Under another name it is no conflict.
	if status, _, errs := pushed(t, c, strings.Join(first, "\n"), "--source", "copy", "--resync"); status != 0 {
		t.Errorf("copy: status %d\n%s", status, errs)
	}
	if got := clitest.JSONLines(t, c.Nodes[2], "bindings", "--conflicts"); len(got) != 0 {
		t.Errorf("the same under two names conflicts: %q", got)
	}

	// A full statement removes what it has not, unless a line in it was refused.
	if status, _, errs := pushed(t, c, pushLine(1, old)+"{}\n", "--source", "script", "--resync"); status != linesRefused || !strings.Contains(errs, "nothing was removed") {
		t.Errorf("full statement with a bad line: status %d\n%s", status, errs)
	}
	if got := clitest.JSONLines(t, c.Nodes[0], "bindings"); len(got) != 3 {
		t.Errorf("it removed something: %q", got)
	}
	everything := func() bool { return len(clitest.JSONLines(t, c.Nodes[0], "bindings", "--source", "script")) == 1 }
	// The lease is of now: times travel as ages, and what was long under way may be taken for a second newer, and so be the copy's.
	if status, _, errs := pushed(t, c, pushLine(1, ""), "--source", "script", "--resync"); status != 0 {
		t.Errorf("full statement: status %d\n%s", status, errs)
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the sweep is over", everything)

	if status, _, errs := pushed(t, c, `{"change":"begin"}`, "--source", "script"); status != linesRefused || !strings.Contains(errs, "the input ended before") {
		t.Errorf("full statement without its end: status %d\n%s", status, errs)
	}

	// If what writes the list fails, the input is empty, and that is no list.
	if status, _, errs := pushed(t, c, "", "--source", "script", "--resync"); status != linesRefused || !strings.Contains(errs, "the input has no lines") {
		t.Errorf("full statement without a line: status %d\n%s", status, errs)
	}
	if !everything() {
		t.Error("an empty input has ended a lease")
	}

	// A source is retired, and what another has, too, is that one's when it states it again, though it is older than the sweep.
	awaitLevel(t, c, fsm.MaxLevel)
	if status, _, errs := pushed(t, c, `{"change":"begin"}`+"\n"+`{"change":"complete"}`, "--source", "script"); status != 0 {
		t.Errorf("retire: status %d\n%s", status, errs)
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the source has nothing left", func() bool { return len(clitest.JSONLines(t, c.Nodes[0], "bindings", "--source", "script")) == 0 })
	if status, _, errs := pushed(t, c, strings.Join(first, "\n"), "--source", "copy", "--resync"); status != 0 {
		t.Errorf("copy: status %d\n%s", status, errs)
	}
	if got := clitest.JSONLines(t, c.Nodes[1], "bindings", "--source", "copy"); len(got) != 3 {
		t.Errorf("what was swept, stated by another source: %q", got)
	}
	if status, _, errs := clitest.Run(t, "feed", "push", "--source", "x", "--links"); status != 1 || !strings.Contains(errs, "--resync") {
		t.Errorf("--links alone: status %d, %s", status, errs)
	}
}

// TestFeedPushKeepsRunning writes line by line to one process, and reads what it acknowledges: then every node has it.
func TestFeedPushKeepsRunning(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	cmd := exec.CommandContext(clitest.Deadline(t, time.Minute), clitest.Binary(t), "feed", "push", "--source", "script", "--ack", "-q", "--cluster", strings.Join(c.GRPC(), ","))
	in, err := cmd.StdinPipe()
	errtest.Must(t, err)
	out, err := cmd.StdoutPipe()
	errtest.Must(t, err)
	errtest.Must(t, cmd.Start())
	answers := bufio.NewScanner(out)
	for i := 1; i <= 5; i++ {
		if _, err := io.WriteString(in, pushLine(i, "")); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		var a struct{ Acknowledged int }
		if !answers.Scan() || json.Unmarshal(answers.Bytes(), &a) != nil || a.Acknowledged != i {
			t.Fatalf("answer to line %d: %q, %v", i, answers.Text(), answers.Err())
		}
		t.Logf("line %d was acknowledged after %v", i, time.Since(began).Round(time.Microsecond))
		if got := clitest.JSONLines(t, c.Nodes[i%3], "bindings"); len(got) != i {
			t.Errorf("after line %d node %d has %q", i, i%3, got)
		}
	}
	in.Close()
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// TestBindingsInConflict lets two sources give one address to two clients, asks every node what lost, and settles it.
func TestBindingsInConflict(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	theirs := strings.Replace(pushLine(1, `,"age_seconds":60`), "00:03:00", "00:04:00", 1)
	for source, line := range map[string]string{"kea-a": pushLine(1, ""), "kea-b": theirs} {
		if status, _, errs := pushed(t, c, line, "--source", source); status != 0 {
			t.Fatalf("status %d\n%s", status, errs)
		}
	}
	for i := range c.Nodes {
		got := clitest.JSONLines(t, c.Nodes[i], "bindings", "--conflicts", "--source", "kea-b", "--address", "2001:db8:1000::1")
		var x struct {
			Kind, Why string
			Lost, Won struct{ Source, DUID, State string }
		}
		if len(got) != 1 || json.Unmarshal([]byte(got[0]), &x) != nil || x.Kind != "client" || x.Why != "older" || x.Lost.Source != "kea-b" ||
			x.Lost.DUID != "00:04:00:01:02:00:00:00:00:01" || x.Won.Source != "kea-a" || x.Won.State != "active" {
			t.Errorf("node %d: %q", i, got)
		}
	}
	status, out, _ := clitest.Run(t, "bindings", "--conflicts", "--cluster", c.Nodes[0].GRPC)
	if status != 0 || !strings.Contains(out, "2001:db8:1000::1  two clients\n  lost  kea-b") || !strings.Contains(out, "its transaction is older") {
		t.Errorf("status %d\n%s", status, out)
	}
	if got := clitest.JSONLines(t, c.Nodes[0], "bindings", "--conflicts", "--client-id", "0005"); len(got) != 0 {
		t.Errorf("another client's conflicts: %q", got)
	}
	if status, _, errs := clitest.Run(t, "bindings", "--conflicts", "--link", "2001:db8::", "--cluster", c.Nodes[0].GRPC); status != 1 || !strings.Contains(errs, "--conflicts goes with") {
		t.Errorf("status %d, %s", status, errs)
	}
	if status, _, errs := pushed(t, c, `{"change":"end","address":"2001:db8:1000::1","duid":"00:04:00:01:02:00:00:00:00:01","iaid":1}`, "--source", "kea-b"); status != 0 {
		t.Fatalf("status %d\n%s", status, errs)
	}
	for i := range c.Nodes {
		if got := clitest.JSONLines(t, c.Nodes[i], "bindings", "--conflicts"); len(got) != 0 {
			t.Errorf("settled, and node %d has %q", i, got)
		}
	}
}
