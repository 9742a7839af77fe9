package daemon

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/safejson"
)

// NewLogger is the log of a long-running command, on standard error. Its level is in level, which may be changed while it is used. The
// process goes on when the log's reader stalls or ends. Call FlushLog before the process ends.
func NewLogger(w io.Writer, c config.Log, level *slog.LevelVar) *slog.Logger {
	_ = cli.IgnoreSIGPIPE() // never undone: the last message must not change the exit status either
	level.Set(LevelOf(c))
	handler := func(to io.Writer) slog.Handler {
		o := &slog.HandlerOptions{Level: level}
		if toJournal(w) {
			out := &journalWriter{to: to}
			return journalLog{handlerOf(c, out, o), out}
		}
		return handlerOf(c, to, o)
	}
	direct := handler(w)
	queue := &logQueue{to: w, report: func(dropped uint64) error {
		r := slog.NewRecord(time.Now(), slog.LevelWarn, "dropped lines of this log, because its reader was gone or too slow", 0)
		r.AddAttrs(slog.Uint64("lines", dropped))
		return direct.Handle(context.Background(), r) // at every level
	}}
	return slog.New(queuedLog{handler(queue), queue})
}

// queuedLog is the handler of a logger that NewLogger has returned.
type queuedLog struct {
	slog.Handler
	queue *logQueue
}

// FlushLog waits until the lines of a logger of NewLogger are written, but only for a short time.
func FlushLog(log *slog.Logger) {
	if h, ok := log.Handler().(queuedLog); ok {
		h.queue.flush(flushTime)
	}
}

// RegisterLogMetric registers how many lines a logger of NewLogger has dropped.
func RegisterLogMetric(r prometheus.Registerer, log *slog.Logger) {
	r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "leasehold_log_dropped_lines_total", Help: "Lines of the log that were dropped because its reader was gone or too slow.",
	}, func() float64 {
		if h, ok := log.Handler().(queuedLog); ok {
			return float64(h.queue.dropped.Load())
		}
		return 0
	}))
}

func handlerOf(c config.Log, w io.Writer, o *slog.HandlerOptions) slog.Handler {
	if c.Format == "json" {
		return slog.NewJSONHandler(safejson.Writer{To: w}, o)
	}
	return slog.NewTextHandler(w, o)
}

// LevelOf is the log's level that the configuration names.
func LevelOf(c config.Log) (level slog.Level) {
	_ = level.UnmarshalText([]byte(c.Level)) // checked when the file was read
	return level
}
