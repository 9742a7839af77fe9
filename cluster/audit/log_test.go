package audit_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// read returns the lines of a file without their times, which it checks.
func read(t *testing.T, path string) []map[string]any {
	t.Helper()
	b, err := os.ReadFile(path)
	errtest.Must(t, err)
	var lines []map[string]any
	for s := bufio.NewScanner(bytes.NewReader(b)); s.Scan(); {
		line := map[string]any{}
		if err := json.Unmarshal(s.Bytes(), &line); err != nil {
			t.Fatalf("line %q: %v", s.Text(), err)
		}
		if line["time"] == nil {
			t.Errorf("line %q has no time", s.Text())
		}
		delete(line, "time")
		lines = append(lines, line)
	}
	return lines
}

func TestLinesOfAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, err := audit.Open(path, nil)
	errtest.Must(t, err)
	t.Cleanup(func() { l.Close() })
	l.Write(audit.Record{Node: "n1", Action: audit.Remove, On: "n3",
		Who: audit.Who{Role: "operator", Name: "alice", From: "[2001:db8::7]:50312", Through: "n2"}, Err: errors.New("no quorum")})
	l.Write(audit.Record{Node: "n1", Action: audit.Reload})
	l.Write(audit.Record{Node: "n1", Action: "read the metrics", Who: audit.Who{From: "192.0.2.1:1"}, Err: errors.New("only\na reader"), Refused: true, Times: 3})
	want := []map[string]any{
		{"node": "n1", "action": "remove", "on": "n3", "role": "operator", "name": "alice", "from": "[2001:db8::7]:50312", "through": "n2",
			"outcome": "failed", "error": "no quorum"},
		{"node": "n1", "action": "reload configuration", "outcome": "done"},
		{"node": "n1", "action": "read the metrics", "from": "192.0.2.1:1", "outcome": "refused", "error": "only\na reader", "times": 3.0},
	}
	if diff := cmp.Diff(want, read(t, path)); diff != "" {
		t.Error(diff)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file has %v, %v", info.Mode(), err)
	}
}

func TestFileIsReopenedAndAppendedTo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, err := audit.Open(path, nil)
	errtest.Must(t, err)
	l.Write(audit.Record{Action: audit.Join})
	errtest.Must(t, os.Rename(path, path+".1"))
	l.Write(audit.Record{Action: audit.Leave})
	errtest.Must(t, l.Reopen())
	l.Write(audit.Record{Action: audit.Remove})
	errtest.Must(t, l.Close())
	if l, err = audit.Open(path, nil); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.Write(audit.Record{Action: audit.Feed})
	if a, b := len(read(t, path+".1")), len(read(t, path)); a != 1 || b != 3 {
		t.Errorf("%d lines before and %d after, want 1 and 3", a, b)
	}
}

func TestWithoutFileTheNodesOwnLogHasTheLines(t *testing.T) {
	var b bytes.Buffer
	own := slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelError}))
	l, err := audit.Open("", own)
	errtest.Must(t, err)
	l.Write(audit.Record{Node: "n1", Action: audit.TransferLeadership, On: "n2"})
	if err := errors.Join(l.Reopen(), l.Close()); err != nil {
		t.Error(err)
	}
	if want := `msg=audit node=n1 action="transfer leadership" on=n2 outcome=done`; !strings.Contains(b.String(), want) {
		t.Errorf("the log has %q, want %q", &b, want)
	}
	var none *audit.Log
	none.Write(audit.Record{})
	if err := errors.Join(none.Reopen(), none.Close()); err != nil {
		t.Error(err)
	}
}

func TestWhatTheFileDoesNotTakeGoesToTheNodesOwnLog(t *testing.T) {
	if _, err := audit.Open(filepath.Join(t.TempDir(), "none", "audit.log"), nil); err == nil {
		t.Error("a folder that is not there is taken")
	}
	var b bytes.Buffer
	l, err := audit.Open("/dev/full", slog.New(slog.NewTextHandler(&b, nil)))
	if err != nil {
		t.Skipf("no full disk to write to: %v", err)
	}
	defer l.Close()
	l.Write(audit.Record{Action: audit.Remove, On: "n2"})
	if !strings.Contains(b.String(), "action=remove on=n2") || !strings.Contains(b.String(), "no space left") {
		t.Errorf("the log has %q", &b)
	}
}

func TestLinesStayWholeAndShort(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, err := audit.Open(path, nil)
	errtest.Must(t, err)
	defer l.Close()
	long := strings.Repeat("ü", 1<<20)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 20 {
				l.Write(audit.Record{Action: audit.Remove, On: long, Err: errors.New(long)})
			}
		})
	}
	all.Wait()
	if n := len(read(t, path)); n != 160 {
		t.Errorf("%d lines, want 160", n)
	}
	if info, err := os.Stat(path); err != nil || info.Size() > 160*2048 {
		t.Errorf("the file has %d octets, %v", info.Size(), err)
	}
}
