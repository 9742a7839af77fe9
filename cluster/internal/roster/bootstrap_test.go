package roster

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestFoundingIsNoWarning: a node logs what it waits for, and warns when that takes too long.
func TestFoundingIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		to := slog.New(slog.NewTextHandler(&log, nil))
		var w waitLog
		for _, nodes := range []string{"1 node", "2 nodes"} {
			for range 10 {
				w.log(to, "cannot create the cluster yet", errors.New(nodes))
				<-time.After(time.Second)
			}
		}
		w.log(to, "", nil)
		if got := log.String(); strings.Count(got, "level=INFO") != 2 || strings.Count(got, "\n") != 2 {
			t.Errorf("want 2 lines at INFO:\n%s", got)
		}
		log.Reset()
		for range 2 * int(joiningPatience/time.Second) {
			w.log(to, "cannot create the cluster yet", errors.New("2 nodes"))
			<-time.After(time.Second)
		}
		if got := log.String(); strings.Count(got, "level=INFO") != 1 || strings.Count(got, "level=WARN") != 1 || strings.Count(got, "\n") != 2 {
			t.Errorf("want a line at INFO, and the same at WARN after %v:\n%s", joiningPatience, got)
		}
	})
}
