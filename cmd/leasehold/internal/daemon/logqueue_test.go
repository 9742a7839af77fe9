package daemon

import (
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// reader is whoever reads the log.
type reader struct {
	strings.Builder
	reads chan struct{} // closed when it does
	err   error
}

func (r *reader) Write(line []byte) (int, error) {
	if <-r.reads; r.err != nil {
		return 0, r.err
	}
	return r.Builder.Write(line)
}

func TestLogCountsWhatItsReaderMisses(t *testing.T) {
	for _, failure := range []error{nil, syscall.EPIPE} { // nil: it stalls
		r := &reader{err: failure}
		var level slog.LevelVar
		log := NewLogger(r, config.Log{Level: "error"}, &level) // outside the bubble, because it handles a signal
		synctest.Test(t, func(t *testing.T) {
			r.reads = make(chan struct{})
			const lines = 3000
			for range lines {
				log.Error("line", "text", strings.Repeat("x", 1000))
			}
			FlushLog(log) // gives up
			close(r.reads)
			FlushLog(log)
			r.err = nil
			log.Error("again")
			FlushLog(log)
			missing := lines - strings.Count(r.String(), "msg=line")
			if missing == 0 || strings.Count(r.String(), "dropped") != 1 || !strings.Contains(r.String(), fmt.Sprintf(" lines=%d\n", missing)) {
				t.Errorf("%v: %d lines are missing, and the log ends with %q", failure, missing, r.String()[max(0, r.Len()-300):])
			}
		})
	}
}
