package archive

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestWhatIsPastTheRetentionIsGone(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.send(r.crowd(begins, "dead", purgeStep+1)...)
	r.at(10, begins, two, "bob")
	r.send(r.crowd(ends, "dead", purgeStep+1)...)
	r.at(50, ends, two, "bob")
	r.runTo(60)
	for a := (&archiver{keep: 30 * time.Second, log: slog.New(slog.DiscardHandler)}); a.lastPurge.IsZero(); {
		a.lastWrite = time.Now()
		errtest.Must(t, a.applyRetention(t.Context(), r.writer))
	}
	for _, path := range []string{r.path, r.path + "-wal"} {
		if raw, err := os.ReadFile(path); err != nil || bytes.Contains(raw, []byte("dead")) {
			t.Errorf("%s still has deleted leases (%v)", path, err)
		}
	}
	var keys int
	if r.scanOne([]any{&keys}, "SELECT count(*) FROM keys"); keys != 4 {
		t.Errorf("%d keys, want those of two addresses and two clients", keys)
	}
	r.want(one, answers{20: NotRecorded, 45: "held ann"})
	r.want(two, answers{45: "held bob"})
}

func TestOpenReaderIsNoticed(t *testing.T) {
	r := newRecorder(t)
	r.exec("PRAGMA busy_timeout = 0")
	r.at(10, begins, one, "dead")
	reader, err := openDatabase(r.path, "mode=ro")
	errtest.Must(t, err)
	defer reader.db.Close()
	reader.exec("BEGIN")
	reader.scanOne([]any{new(int)}, "SELECT count(*) FROM leases")
	r.at(20, ends, one, "dead")
	r.runTo(60)
	a := &archiver{keep: 30 * time.Second, log: slog.New(slog.DiscardHandler)}
	purge := func() {
		a.lastPurge, a.lastWrite = time.Time{}, time.Now()
		errtest.Must(t, a.applyRetention(t.Context(), r.writer))
	}
	purge()
	if purge(); a.blocked != 2 {
		t.Errorf("%d purges have noticed the reader, want 2", a.blocked)
	}
	reader.exec("COMMIT")
	errtest.Must(t, reader.takeError())
	if purge(); a.blocked != 0 {
		t.Error("the reader has ended, but still counts")
	}
}

// TestCopyBesideTheWriter runs the statement of the manual.
func TestCopyBesideTheWriter(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/history.md")
	errtest.Must(t, err)
	statement := regexp.MustCompile(`sqlite3 FILE "(VACUUM INTO) 'COPY'"`).FindSubmatch(page)
	if statement == nil {
		t.Fatal("docs/history.md has no command that copies one state of the file")
	}
	r, path := newRecorder(t), filepath.Join(t.TempDir(), "copy.db")
	r.at(10, begins, one, "ann")
	r.send(r.crowd(begins, "other", purgeStep)...)
	r.runTo(30)
	reader, err := openDatabase(r.path, "mode=ro")
	errtest.Must(t, err)
	defer reader.db.Close()
	copied := make(chan error, 1)
	go func() {
		reader.exec(string(statement[1])+" ?", path)
		copied <- reader.takeError()
	}()
	for second := int64(31); len(copied) == 0; second++ {
		r.runTo(second)
	}
	errtest.Must(t, <-copied)
	file, err := Open(path)
	errtest.Must(t, err)
	defer file.Close()
	at := time.UnixMilli(t0 + 20_000)
	if got, err := Ask(t.Context(), file, one, at, at); err != nil || got.Verdict != Held {
		t.Errorf("the copy answers %+v, %v", got, err)
	}
}

func TestParseKeep(t *testing.T) {
	for text, want := range map[string]time.Duration{"180d": 180 * day, "48h": 2 * day, "30m0s": 30 * time.Minute, "6m": 0, "180": 0, "0d": 0, "-1h": 0, "": 0, "999999d": 0} {
		if got, err := parseKeep(text); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}
