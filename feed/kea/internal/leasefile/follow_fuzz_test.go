package leasefile_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// FuzzFollow appends octets in pieces, whatever they are, to a lease file while it is followed. Each line that cannot be used is
// reported once with its place, and every other one has its effect.
func FuzzFollow(f *testing.F) {
	row := keatest.SampleRow(nil)
	second := keatest.SampleRow(map[string]string{"address": "2001:db8::2", "iaid": "9"})
	end := keatest.SampleRow(map[string]string{"valid_lifetime": "0"})
	for _, text := range []string{row, row + second + end, row[:50] + second + row, "\x00\x00\x00" + row + second, "\n\n" + row + "\r\n", row + second[:30],
		keatest.SampleHeader + row, ",,,,\n" + row, row + "x\n\n" + end + "y"} {
		f.Add([]byte(text), []byte{1, 40, 200, 3})
		f.Add([]byte(text), []byte{255})
	}
	f.Fuzz(func(t *testing.T, text, pieces []byte) {
		path := filepath.Join(t.TempDir(), "kea-leases6.csv")
		errtest.Must(t, os.WriteFile(path, []byte(keatest.SampleHeader), 0o600))
		file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
		errtest.Must(t, err)
		defer file.Close()
		var script []func() error
		for rest, i := text, 0; len(rest) > 0; i++ {
			n := len(rest)
			if len(pieces) > 0 {
				n = min(n, 1+int(pieces[i%len(pieces)]))
			}
			piece := rest[:n]
			rest = rest[n:]
			script = append(script, func() error { _, err := file.Write(piece); return err })
		}
		g := newStage(script, func(g *stage, _ bool) int { return g.calls % 2 })
		w := newWitness()
		follower := g.follower(path)
		var bad []int
		follower.Config.Report = func(e *scan.LineError) {
			if e.File != path {
				t.Errorf("%v is said of another file", e)
			}
			if !e.Kept {
				bad = append(bad, e.Line)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		g.cancel = cancel
		if err := follower.Read(ctx, nil, w.out); !errors.Is(err, errSettled) {
			t.Fatal(err)
		}
		leases, wrong := linesAlone(t, text)
		slices.Sort(bad)
		if !maps.Equal(leases, w.leases) || !slices.Equal(wrong, bad) || (len(bad) > 0) != (len(w.doubts) > 0) {
			t.Errorf("leases %v, bad lines %v, doubts %q; want %v, %v", w.leases, bad, w.doubts, leases, wrong)
		}
	})
}

// linesAlone reads the whole lines behind a header, each by itself.
func linesAlone(t *testing.T, text []byte) (leases map[string]string, bad []int) {
	t.Helper()
	leases = map[string]string{}
	lines := bytes.Split(text, []byte{'\n'})
	for i, line := range lines[:len(lines)-1] {
		line = bytes.TrimSuffix(line, []byte{'\r'})
		if len(bytes.Trim(line, " \t,;|")) == 0 { // or an empty row of a spreadsheet
			continue
		}
		var p record.Parser
		var err error
		if p.Columns, err = record.ParseHeader(bytes.TrimSpace([]byte(keatest.SampleHeader))); err != nil {
			t.Fatal(err)
		}
		if err := p.Parse(line); err != nil {
			bad = append(bad, i+2)
			continue
		}
		a := p.Row.Prefix.Addr().String()
		if delete(leases, a); p.Row.Leased() {
			leases[a] = keatest.RowText(p.Row.Clone())
		}
	}
	return leases, bad
}

func TestFollowerOfAFilePieceByPiece(t *testing.T) {
	long := bytes.Repeat([]byte{'x'}, 2*scan.MaxLine+7)
	text := slices.Concat([]byte(keatest.SampleRow(nil)), long, []byte("\n"), []byte(keatest.SampleRow(map[string]string{"address": "2001:db8::2"})), long)
	path := keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader)
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	defer file.Close()
	var script []func() error
	for piece := range slices.Chunk(text, 10_007) {
		script = append(script, func() error { _, err := file.Write(piece); return err })
	}
	g := newStage(script, func(*stage, bool) int { return 1 })
	w, follower, bad := newWitness(), g.follower(path), []int(nil)
	follower.Config.Report = func(e *scan.LineError) {
		bad = append(bad, e.Line)
		if !errors.Is(e, scan.ErrTooLong) {
			t.Error(e)
		}
	}
	if err := follower.Read(t.Context(), nil, w.out); !errors.Is(err, errSettled) {
		t.Fatal(err)
	}
	if !slices.Equal(bad, []int{3, 5}) || len(w.leases) != 2 {
		t.Errorf("bad lines %v, %d leases", bad, len(w.leases))
	}
}

// BenchmarkFollow tells the lines of a file as events. The reference, in the same run, only finds the ends of the lines.
func BenchmarkFollow(b *testing.B) {
	const rows = 200_000
	path := keatest.WriteLarge(b, rows, 1)
	ahead := func(b *testing.B) *leasefile.FollowRun {
		file, err := leasefile.RealDisk{}.Open(path)
		errtest.Must(b, err)
		r, err := leasefile.NewFileCursor(file)
		errtest.Must(b, err)
		s := &leasefile.FollowRun{Follower: leasefile.NewFollower(leasefile.FollowConfig{Path: path}), Ctx: b.Context(), Lines: scan.NewLines()}
		s.Tail = &leasefile.FileChain{Disk: leasefile.RealDisk{}, Clock: time.Now, Path: path, Files: []*leasefile.FileCursor{r}}
		return s
	}
	b.Run("tail", func(b *testing.B) {
		s := ahead(b)
		defer s.Tail.Close()
		b.ReportAllocs()
		told := 0
		s.Out = func(c input.Message) error { told += len(keatest.RowsOf(c)); return nil }
		for b.Loop() {
			s.Tail.Files[0].Next, s.Tail.Files[0].Columns = scan.Position{}, record.Columns{}
			errtest.Must(b, s.Advance())
		}
		if told != rows*b.N {
			b.Fatalf("%d rows", told)
		}
		b.ReportMetric(float64(told)/b.Elapsed().Seconds(), "rows/s")
	})
	b.Run("reference", func(b *testing.B) {
		l, found := scan.NewLines(), 0
		for b.Loop() {
			file, err := os.Open(path)
			errtest.Must(b, err)
			l.In.Reset(file)
			for {
				if _, err := l.In.ReadSlice('\n'); err != nil {
					break
				}
				found++
			}
			errtest.Must(b, file.Close())
		}
		b.ReportMetric(float64(found)/b.Elapsed().Seconds(), "rows/s")
	})
}

// BenchmarkFollowDelay writes a row at a time, and waits until it was told.
func BenchmarkFollowDelay(b *testing.B) {
	path := filepath.Join(b.TempDir(), "kea-leases6.csv")
	errtest.Must(b, os.WriteFile(path, []byte(keatest.SampleHeader), 0o600))
	told := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan error, 1)
	go func() {
		done <- leasefile.NewFollower(leasefile.FollowConfig{Path: path}).Read(ctx, nil, func(_ context.Context, c input.Message) error {
			if keatest.Is[input.End](c) || keatest.Is[input.Changes](c) {
				told <- struct{}{}
			}
			return nil
		})
	}()
	defer func() { cancel(); <-done }()
	<-told
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(b, err)
	defer file.Close()
	var delays []time.Duration
	for b.Loop() {
		begun := time.Now()
		if _, err := file.WriteString(keatest.SampleRow(nil)); err != nil {
			b.Fatal(err)
		}
		<-told
		delays = append(delays, time.Since(begun))
	}
	slices.Sort(delays)
	b.ReportMetric(float64(delays[len(delays)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(delays[len(delays)*99/100].Microseconds()), "p99-µs")
}
