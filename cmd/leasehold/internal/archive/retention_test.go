package archive

import (
	"bytes"
	"log/slog"
	"os"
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

func TestParseKeep(t *testing.T) {
	for text, want := range map[string]time.Duration{"180d": 180 * day, "48h": 2 * day, "30m0s": 30 * time.Minute, "6m": 0, "180": 0, "0d": 0, "-1h": 0, "": 0, "999999d": 0} {
		if got, err := parseKeep(text); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}
