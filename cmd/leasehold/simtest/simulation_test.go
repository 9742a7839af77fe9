package simtest_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cmd/leasehold/simtest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

var (
	update   = flag.Bool("update", false, "write the output of the scenarios into their files")
	simulate = flag.Duration("simulate", 0, "for how long TestNewSeeds runs, in real time")
	without  = flag.String("without", "", "kinds of fault that TestNewSeeds leaves out, with commas between them")
)

// storm is for how long a seed has faults.
const storm = 10 * time.Minute

// longRun is the real time in which every kind of event must happen.
const longRun = 30 * time.Minute

// playScenarios plays each file of a folder, and compares the output with what the file expects.
func playScenarios(t *testing.T, folder string) {
	files, err := filepath.Glob(filepath.Join(folder, "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios in %s: %v", folder, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			script, err := os.ReadFile(file)
			errtest.Must(t, err)
			r := simtest.Run(t, string(script))
			for _, fault := range r.Faults {
				t.Error(fault)
			}
			if *update && !t.Failed() {
				errtest.Must(t, os.WriteFile(file, []byte(r.Transcript), 0o644))
			} else if diff := cmp.Diff(string(script), r.Transcript); diff != "" {
				t.Errorf("%s (-want +got):\n%s", file, diff)
			}
		})
	}
}

func TestScenarios(t *testing.T) {
	slowtest.Skip(t)
	playScenarios(t, "testdata")
}

func TestLongScenarios(t *testing.T) {
	if os.Getenv("LEASEHOLD_LONG") == "" {
		t.Skip("a simulated day takes minutes: make simulate-days runs it")
	}
	playScenarios(t, "testdata/long")
}

// TestKnownCases runs the scripts of rare, known faults that are not fixed. The first line of each script quotes from the message of the expected fault. Any
// other fault fails the test.
func TestKnownCases(t *testing.T) {
	slowtest.Skip(t)
	files, err := filepath.Glob("testdata/known/*.txt")
	errtest.Must(t, err)
	for _, file := range files {
		script, err := os.ReadFile(file)
		errtest.Must(t, err)
		known, _, _ := strings.Cut(strings.TrimPrefix(string(script), "# "), "\n")
		for _, fault := range simtest.Run(t, string(script)).Faults {
			if t.Log(file, fault); !strings.Contains(fault, known) {
				t.Errorf("%s has another fault than the known one", file)
			}
		}
	}
}

// playSeed plays the script of a seed. After a broken promise it prints the script up to there, which can be saved as a scenario.
func playSeed(t *testing.T, seed uint64, without ...string) (r simtest.Result) {
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		if r = simtest.Run(t, simtest.Draw(seed, storm, without...)); len(r.Faults) > 0 {
			t.Errorf("%s\nTo repeat it: LEASEHOLD_SEED=%d make simulate\n%s", strings.Join(r.Faults, "\n"), seed, r.Transcript)
		}
	})
	return r
}

func TestFixedSeeds(t *testing.T) {
	slowtest.Skip(t)
	seeds := []uint64{1, 2, 3, 4, 5, 6, 8, 10, 11, 12} // 7 and 9 draw known cases: restored-with-future-dates.txt, moved-as-a-corrected-pair-restarts.txt
	for _, seed := range seeds[:slowtest.Size(3, len(seeds))] {
		playSeed(t, seed)
	}
}

func TestNewSeeds(t *testing.T) {
	if *simulate == 0 {
		t.Skip("make simulate runs it")
	}
	counts, seeds, simulated := map[string]int{}, 0, time.Duration(0)
	for began, seed := time.Now(), randtest.Seed(t); seeds == 0 || time.Since(began) < *simulate && os.Getenv("LEASEHOLD_SEED") == ""; seed++ {
		r := playSeed(t, seed, strings.Split(*without, ",")...)
		for kind, n := range r.Counts {
			counts[kind] += n
		}
		seeds, simulated = seeds+1, simulated+r.Simulated
	}
	t.Logf("%d seeds, %v of simulated time", seeds, simulated.Round(time.Minute))
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%8d %s", counts[kind], kind)
	}
	missing := slices.DeleteFunc(simtest.MissingEvents(counts), func(kind string) bool { return slices.Contains(strings.Split(*without, ","), kind) })
	if len(missing) > 0 && *simulate >= longRun && *without == "" && seeds > 1 {
		t.Errorf("these never happened: %s", strings.Join(missing, "; "))
	}
}
