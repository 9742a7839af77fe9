package leasefile_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// setContents are the leases of an opened set, read naively.
func setContents(t *testing.T, files []leasefile.LeaseFile) map[netip.Addr]entry {
	t.Helper()
	leases := map[netip.Addr]entry{}
	for _, f := range files {
		text, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
		errtest.Must(t, err)
		for i, line := range strings.SplitAfter(string(text), "\n") {
			if i == 0 || line == "" {
				continue
			}
			e, ok := readEntry(line)
			if !ok {
				t.Fatalf("line %q", line)
			}
			e.apply(leases)
		}
	}
	return leases
}

// TestSetOpenedWhileKeaRotates lets the server take any number of steps at once at any two moments of opening the files. What is
// opened is what they said at some moment of that. LEASEHOLD_ROUNDS has all of them tried, not a random eighth.
func TestSetOpenedWhileKeaRotates(t *testing.T) {
	slowtest.Skip(t)
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) { // so that nobody waits for the pause between two attempts
		openBetweenSteps(t, root)
	})
}

func openBetweenSteps(t *testing.T, root string) {
	t.Helper()
	runs, every, random := 0, 1, randtest.New(t)
	if os.Getenv("LEASEHOLD_ROUNDS") == "" {
		every = 8
	}
	script := func(k *server) []func() error { return append(k.rotate(99), k.writes(1)...) }
	count := len(script(newServer("")))
	for first := range 9 { // nothing is opened after the first four calls, and the looks come twice
		for jump := range count {
			for second := first + 1; second < first+10; second++ {
				for next := range count - jump {
					if random.IntN(every) > 0 {
						continue
					}
					runs++
					k := newServer(filepath.Join(root, "kea-leases6.csv"))
					openOnce(t, k, script(k), func(call int) int {
						switch call {
						case first:
							return jump
						case second:
							return next
						case second + 14:
							return count
						}
						return 0
					})
					for _, suffix := range []string{"", ".1", ".2", ".completed"} {
						errtest.Must(t, removeIfThere(k.path+suffix))
					}
					if t.Failed() {
						t.Fatalf("%d steps at call %d, %d at call %d", jump, first, next, second)
					}
				}
			}
		}
	}
	t.Logf("%d runs", runs)
}

// openOnce opens the set of a server that has files already, and goes on with a script.
func openOnce(t *testing.T, k *server, script []func() error, due func(call int) int) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		errtest.Must(t, err)
	}
	must(k.open())
	for _, s := range append(append(k.writes(0, 1), k.rotate(99)...), k.writes(2, 0)...) {
		must(s())
	}
	before := len(k.entries)
	g := newStage(script, func(g *stage, _ bool) int { return due(g.calls) })
	files, err := leasefile.OpenSet(t.Context(), g, k.path)
	must(errors.Join(err, g.failed))
	got := setContents(t, files)
	_ = k.close() // the script may have ended in the middle of a rotation
	must(leasefile.CloseFiles(files))
	for n := before; n <= len(k.entries); n++ {
		want := map[netip.Addr]entry{}
		for _, e := range k.entries[:n] {
			e.apply(want)
		}
		if maps.Equal(want, got) {
			return
		}
	}
	t.Errorf("opened %v of the journal %v", got, k.entries)
}

// journal writes and rotates a lease file as Kea does.
type journal struct {
	path string
	last [8]int // IAID written last for each address
}

func (j *journal) address(i int) string { return fmt.Sprintf("2001:db8::%d", i+1) }

func (j *journal) row(i int) string {
	return keatest.SampleRow(map[string]string{"address": j.address(i), "iaid": strconv.Itoa(j.last[i])})
}

func (j *journal) create() error { return os.WriteFile(j.path, []byte(keatest.SampleHeader), 0o600) }

func (j *journal) write(i int) error {
	j.last[i]++
	file, err := os.OpenFile(j.path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(j.row(i))
	return errors.Join(err, file.Close())
}

// rotate does what was seen of Kea, in that order.
func (j *journal) rotate() error {
	if err := os.Rename(j.path, j.path+".1"); err != nil {
		return err
	}
	if err := j.create(); err != nil {
		return err
	}
	var compact strings.Builder
	compact.WriteString(keatest.SampleHeader)
	for i := range j.last {
		compact.WriteString(j.row(i))
	}
	if err := os.WriteFile(j.path+".output", []byte(compact.String()), 0o600); err != nil {
		return err
	}
	if err := os.Rename(j.path+".output", j.path+".completed"); err != nil {
		return err
	}
	for _, old := range []string{".2", ".1"} {
		if err := os.Remove(j.path + old); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return os.Rename(j.path+".completed", j.path+".2")
}

// TestReadingWhileKeaRotates: each reading has every lease, at least as new as it was when the reading began.
func TestReadingWhileKeaRotates(t *testing.T) {
	j := &journal{path: filepath.Join(t.TempDir(), "kea-leases6.csv")}
	errtest.Must(t, j.create())
	for i := range j.last {
		errtest.Must(t, j.write(i))
	}
	var written atomic.Uint64 // turns that are on disk: in each, every address was written once
	written.Store(1)
	stop, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		for turn := uint64(2); ; turn++ {
			for i := range j.last {
				if err := j.write(i); err != nil {
					stopped <- err
					return
				}
			}
			written.Store(turn)
			if err := j.rotate(); err != nil {
				stopped <- err
				return
			}
			select {
			case <-stop:
				stopped <- nil
				return
			case <-time.After(time.Millisecond): // Kea's rotations are an hour apart
			}
		}
	}()
	for range 100 {
		least := written.Load()
		got, totals := keatest.Read(t, kea.Config{Files: []string{j.path}}, time.Unix(0, 0))
		if len(got.Leases) != len(j.last) || totals.Skipped > 0 {
			t.Fatalf("%d leases, totals %+v", len(got.Leases), totals)
		}
		for _, l := range got.Leases {
			if uint64(l.GetIaid()) < least {
				a, _ := netip.AddrFromSlice(l.GetAddress())
				t.Fatalf("%v is as of turn %d, turn %d was written", a, l.GetIaid(), least)
			}
		}
	}
	close(stop)
	errtest.Must(t, <-stopped)
}

func TestRotatedFileSet(t *testing.T) {
	now := time.Unix(0, 0)
	folder := keatest.Testdata("kea-2.2/rotated")
	set, totals := keatest.Read(t, kea.Config{Files: []string{filepath.Join(folder, "kea-leases6.csv")}}, now)
	if totals.Files != 3 || totals.Skipped > 0 {
		t.Fatalf("totals %+v", totals)
	}
	// The same as one file: headers of the later ones left out.
	var all strings.Builder
	for i, suffix := range []string{".2", ".1", ""} {
		text, err := os.ReadFile(filepath.Join(folder, "kea-leases6.csv"+suffix))
		errtest.Must(t, err)
		header, rows, _ := strings.Cut(string(text), "\n")
		if i == 0 {
			fmt.Fprintln(&all, header)
		}
		all.WriteString(rows)
	}
	one, _ := keatest.Read(t, kea.Config{Files: []string{keatest.WriteFile(t, "one.csv", all.String())}}, now)
	keatest.DiffLeases(t, keatest.ByAddress(t, one.Leases), keatest.ByAddress(t, set.Leases))
	if len(set.Leases) < 30 {
		t.Errorf("only %d leases", len(set.Leases))
	}
}

func TestCompletedSupersedesWhatItWasMadeFrom(t *testing.T) {
	folder := t.TempDir()
	row := func(i int) string {
		return keatest.SampleRow(map[string]string{"address": fmt.Sprintf("2001:db8::%d", i)})
	}
	for name, text := range map[string]string{
		"l.csv.completed": keatest.SampleHeader + row(1), "l.csv.2": keatest.SampleHeader + row(2), "l.csv.1": keatest.SampleHeader + row(3), "l.csv": keatest.SampleHeader + row(4),
		"l.csv.output": keatest.SampleHeader + row(5),
	} {
		errtest.Must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
	}
	got, totals := keatest.Read(t, kea.Config{Files: []string{filepath.Join(folder, "l.csv")}}, time.Unix(0, 0))
	leases := keatest.ByAddress(t, got.Leases)
	if len(leases) != 2 || leases["2001:db8::1"] == nil || leases["2001:db8::4"] == nil || totals.Files != 2 {
		t.Errorf("read %d files, leases %v", totals.Files, leases)
	}
}
