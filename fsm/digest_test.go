package fsm_test

import (
	"encoding/gob"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/testdata/replay"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

var (
	logsFile   = flag.String("write-logs", "", "only write the random logs to this file, for testdata/digests/print.sh")
	firstRound = flag.Int("first-round", 0, "the first round of seeds for -write-logs and for the restored twin")
	rounds     = flag.Int("rounds", 1, "how many rounds of seeds")
)

// During an upgrade, nodes of two versions apply the same log. The rolling hash cannot see it if they come to different states.
func TestRandomLogsHaveTheirDigests(t *testing.T) {
	if *logsFile != "" {
		writeLogs(t)
		return
	}
	t.Parallel()
	recorded := readDigests(t)
	for l := range randomLogs(t, 0, 1) {
		got, err := l.Run(0)
		errtest.Must(t, err)
		if recorded[l.Name] == nil {
			t.Fatalf("log %s has no digests: see testdata/digests/print.sh", l.Name)
		}
		for _, want := range recorded[l.Name] {
			switch {
			case got.Log != want.Log:
				t.Fatalf("log %s is not the one of %s: the generator or the encoding of entries has changed", l.Name, want.file)
			case got.State != want.State:
				t.Fatalf("log %s: results, state hashes or snapshots differ from %s", l.Name, want.file)
			case got != want.Digests:
				t.Fatalf("log %s: readers see %+v, but %s has %+v", l.Name, got, want.file, want.Digests)
			}
		}
		delete(recorded, l.Name)
	}
	for name := range recorded {
		t.Errorf("the generator no longer makes log %s", name)
	}
}

func TestRandomLogsAgreeWithARestoredTwin(t *testing.T) {
	t.Parallel()
	n := 0
	for l := range randomLogs(t, *firstRound, *rounds) {
		n++
		if *firstRound == 0 && n%13 != 0 { // restores are slow, so only a run with -first-round takes every log
			continue
		}
		want, err := l.Run(0)
		errtest.Must(t, err)
		got, err := l.Run(5 + n%6)
		errtest.Must(t, err)
		if got.State != want.State || got.Readers != want.Readers {
			t.Errorf("log %s: the twin has %+v, want %+v apart from Local", l.Name, got, want)
		}
	}
}

type recording struct {
	replay.Digests
	file string
}

// readDigests returns the digests that the last release has recorded in testdata/digests. The key of the map is the name of the log.
func readDigests(t *testing.T) map[string][]recording {
	files, err := filepath.Glob("testdata/digests/*.txt")
	errtest.Must(t, err)
	recorded := map[string][]recording{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		errtest.Must(t, err)
		if len(text) == 0 {
			t.Fatalf("%s is empty", file)
		}
		for line := range strings.Lines(string(text)) {
			var f [5]string
			copy(f[:], strings.Fields(line))
			recorded[f[0]] = append(recorded[f[0]], recording{replay.Digests{Log: f[1], State: f[2], Readers: f[3], Local: f[4]}, file})
		}
	}
	return recorded
}

func writeLogs(t *testing.T) {
	file, err := os.Create(*logsFile)
	errtest.Must(t, err)
	out := gob.NewEncoder(file)
	for l := range randomLogs(t, *firstRound, *rounds) {
		errtest.Must(t, out.Encode(l))
	}
	errtest.Must(t, file.Close())
}
