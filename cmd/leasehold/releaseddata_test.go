package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// storedData are the folders that testdata/stored/write.sh has written, one for each release with a format of its own.
func storedData(t *testing.T) []string {
	t.Helper()
	data, err := filepath.Glob("testdata/stored/*/data")
	if err != nil || len(data) == 0 {
		t.Fatalf("no data of releases: %v", err)
	}
	for i := range data {
		data[i] = filepath.Dir(data[i])
	}
	return data
}

// isBelowFloor reports whether the stored data of a release has a format level below fsm.FloorLevel, and so must be converted.
func isBelowFloor(t *testing.T, dir string) bool {
	t.Helper()
	saved, err := os.ReadFile(filepath.Join(dir, "snapshot"))
	errtest.Must(t, err)
	return errors.Is(fsm.CheckSnapshotLevel(bytes.NewReader(saved)), fsm.ErrOld)
}

// TestReleasedLogIsReplayed uses a data directory of the last release, which has two snapshots. The test restores the older snapshot, and applies the log
// up to the newer one. The result must be exactly the snapshot that the release saved at that point.
func TestReleasedLogIsReplayed(t *testing.T) {
	for _, dir := range storedData(t) {
		if isBelowFloor(t, dir) {
			continue
		}
		data := filepath.Join(t.TempDir(), "data")
		errtest.Must(t, os.CopyFS(data, os.DirFS(filepath.Join(dir, "data"))))
		log, err := raftlog.Reopen(filepath.Join(data, "raft.db"))
		errtest.Must(t, err)
		defer log.Close()
		snapshots, err := filepath.Glob(filepath.Join(data, "snapshots", "*", "state.bin"))
		if err != nil || len(snapshots) != 2 {
			t.Fatalf("snapshots %q, %v: want 2", snapshots, err)
		}
		slices.SortStableFunc(snapshots, func(a, b string) int { return len(a) - len(b) }) // entry 85 is before entry 145
		older, err := os.Open(snapshots[0])
		errtest.Must(t, err)
		f := fsm.New(fsm.Config{Halt: func(err error) { t.Fatal(err) }, Diverged: func(err error) { t.Fatal(err) }})
		errtest.Must(t, f.Restore(older))
		saved, err := os.ReadFile(filepath.Join(dir, "snapshot"))
		errtest.Must(t, err)
		info, err := fsm.VerifySnapshot(bytes.NewReader(saved))
		errtest.Must(t, err)
		for f.Applied() < info.Index {
			var entry raft.Log
			errtest.Must(t, log.GetLog(f.Applied()+1, &entry))
			f.Apply(&entry)
		}
		state, err := f.Snapshot()
		errtest.Must(t, err)
		var now sink
		errtest.Must(t, state.Persist(&now))
		if !bytes.Equal(now.Bytes(), saved) {
			t.Errorf("%s: the state at entry %d is %d octets, and was %d when it was saved", dir, info.Index, now.Len(), len(saved))
		}
	}
}

// sink is a snapshot in memory.
type sink struct{ bytes.Buffer }

func (*sink) ID() string    { return "" }
func (*sink) Close() error  { return nil }
func (*sink) Cancel() error { return nil }

// TestReleasedDataOpens: a node goes on with the data directory of a release, and another begins from its snapshot. Both have every lease
// that has not run out since, the policy and the revocations.
func TestReleasedDataOpens(t *testing.T) {
	t.Parallel()
	for _, dir := range storedData(t) {
		for _, from := range []string{"data", "snapshot"} {
			t.Run(filepath.Base(dir)+" "+from, func(t *testing.T) {
				t.Parallel()
				c, err := localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 1, Set: []string{"cluster.await_agents=1s"}})
				errtest.Must(t, err)
				t.Cleanup(func() { errtest.Must(t, c.Close()) })
				n := c.Nodes[0]
				if from == "data" {
					errtest.Must(t, os.CopyFS(n.DataDir(), os.DirFS(filepath.Join(dir, "data"))))
				} else if status, _, errs := clitest.Run(t, "snapshot", "restore", filepath.Join(dir, "snapshot"), "--config", n.Config); status != 0 {
					t.Fatal(errs)
				}
				errtest.Must(t, c.Start(clitest.Deadline(t, time.Minute)))
				clitest.Until(t, clitest.Deadline(t, time.Minute), "the node uses the newest format level", func() bool {
					_, out, _ := clitest.Run(t, "status", "--json", "--cluster", n.GRPC)
					return strings.Contains(out, fmt.Sprintf(`"format_level":%d`, fsm.MaxLevel))
				})
				for file, command := range map[string]string{"bindings.json": "bindings", "policy.json": "policy get", "revoked.json": "tls revoked"} {
					if _, err := os.Stat(filepath.Join(dir, file)); errors.Is(err, fs.ErrNotExist) && command != "bindings" {
						continue // the release did not have this command
					}
					var printed []json.RawMessage
					for _, line := range clitest.JSONLines(t, n, strings.Fields(command)...) {
						printed = append(printed, json.RawMessage(line))
					}
					requireMembers(t, filepath.Join(dir, file), printed...)
				}
				copies, err := filepath.Glob(filepath.Join(n.DataDir(), "before-recovery-*", "raft.db"))
				if isConverted := from == "data" && isBelowFloor(t, dir); err != nil || isConverted != (len(copies) == 1) {
					t.Errorf("copies of the old data: %q, %v", copies, err)
				}
				// Compare the sources only if the data was neither restored nor converted. A restore or a conversion makes the cluster forget the state of
				// its sources, so that the feeders send all leases again.
				if from == "data" && len(copies) == 0 {
					var now struct{ Sources []json.RawMessage }
					errtest.Must(t, json.Unmarshal([]byte(clitest.JSONLines(t, n, "sources")[0]), &now))
					requireMembers(t, filepath.Join(dir, "sources.json"), now.Sources...)
				}
			})
		}
	}
}

// requireMembers checks that every JSON object in a file is among those of now, with every member that it has.
func requireMembers(t *testing.T, file string, now ...json.RawMessage) {
	t.Helper()
	want, err := os.ReadFile(file)
	errtest.Must(t, err)
	objects := make([]map[string]any, len(now))
	for i := range now {
		errtest.Must(t, json.Unmarshal(now[i], &objects[i]))
	}
	for line := range strings.Lines(string(want)) {
		var object map[string]any
		errtest.Must(t, json.Unmarshal([]byte(line), &object))
		if !slices.ContainsFunc(objects, func(o map[string]any) bool { return hasMembers(o, object) }) {
			t.Errorf("gone: %s", line)
		}
	}
}

// hasMembers reports whether two JSON values are equal, but for members that the objects of now have gained.
func hasMembers(now, released any) bool {
	switch released := released.(type) {
	case map[string]any:
		object, ok := now.(map[string]any)
		for key, value := range released {
			ok = ok && hasMembers(object[key], value)
		}
		return ok
	case []any:
		list, ok := now.([]any)
		return ok && slices.EqualFunc(list, released, hasMembers)
	}
	return now == released
}

// TestReleasedArchiveAnswers: the archive of a release gives the answers that the release gave. history.txt has a line of arguments before each.
func TestReleasedArchiveAnswers(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/stored/*/history.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no archives of releases: %v", err)
	}
	for _, file := range files {
		dir := t.TempDir() // a reader makes files beside the archive
		errtest.Must(t, os.CopyFS(dir, os.DirFS(filepath.Dir(file))))
		text, err := os.ReadFile(file)
		errtest.Must(t, err)
		for lines := range slices.Chunk(slices.Collect(strings.Lines(string(text))), 2) {
			_, out, errs := clitest.Run(t, append([]string{"history", "--json", "--file", filepath.Join(dir, "history.db")}, strings.Fields(lines[0])...)...)
			var now, released any
			errtest.Must(t, json.Unmarshal([]byte(lines[1]), &released))
			if json.Unmarshal([]byte(out), &now) != nil || !hasMembers(now, released) {
				t.Errorf("%s: history %sgot  %s%swant %s", file, lines[0], out, errs, lines[1])
			}
		}
	}
}
