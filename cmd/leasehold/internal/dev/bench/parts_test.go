package bench

import (
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// TestChosenParts: parts run in the benchmark's order, whatever order they are named in. The error for a wrong name lists the right ones.
func TestChosenParts(t *testing.T) {
	chosen, err := chooseParts([]string{"udp", "ingest"})
	if err != nil || len(chosen) != 2 || chosen[0].name != "ingest" || chosen[1].name != "udp" {
		t.Errorf("%v, %v", chosen, err)
	}
	if all, err := chooseParts(nil); err != nil || len(all) != len(benchParts()) {
		t.Errorf("without names: %d parts, %v", len(all), err)
	}
	if _, err := chooseParts([]string{"tcp"}); err == nil || !strings.Contains(err.Error(), `"tcp"`) || !strings.Contains(err.Error(), "udp") {
		t.Errorf("error %v, want one that names the wrong part and the right ones", err)
	}
}

// TestProcessorTime: work of this process is seen in its clock.
func TestProcessorTime(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("it needs Linux")
	}
	before, err := processorTime(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	for begin := time.Now(); time.Since(begin) < time.Minute; {
		if calibrate() <= 0 {
			t.Fatal("a step takes no time")
		}
		if now, err := processorTime(os.Getpid()); err != nil {
			t.Fatal(err)
		} else if now > before {
			return
		}
	}
	t.Error("a minute of work took no processor time")
}

func TestOneDisturbedTurnChangesNoRatio(t *testing.T) {
	var measured [2][][]Row
	for which, values := range [][]float64{{120, 30, 66}, {100, 100, 60}} {
		for _, v := range values {
			measured[which] = append(measured[which], []Row{{Value: v}})
		}
	}
	if r := comparePairs(measured, "")[0]; r.Value != 66 || r.Reference != 60 {
		t.Errorf("%+v, want the last pair", r)
	}
}
