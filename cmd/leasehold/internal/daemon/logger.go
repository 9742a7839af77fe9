package daemon

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/safejson"
)

// NewLogger returns the logger of a long-running command. w is normally standard error. level holds the log level, and may be changed at
// any time. The process continues if the log's reader stalls or ends. Call FlushLog before the process ends.
func NewLogger(w io.Writer, c config.Log, level *slog.LevelVar) *slog.Logger {
	_ = cli.IgnoreSIGPIPE() // never undone: the last message must not change the exit status either
	level.Set(LevelOf(c))
	handler := func(to io.Writer) slog.Handler {
		o := &slog.HandlerOptions{Level: level}
		if isJournal(w) {
			out := &journalWriter{to: to}
			return journalHandler{newFormatHandler(c, out, o), out}
		}
		return newFormatHandler(c, to, o)
	}
	direct := handler(w)
	queue := &logQueue{to: w, report: func(dropped uint64) error {
		r := slog.NewRecord(time.Now(), slog.LevelWarn, "dropped lines of this log, because its reader was gone or too slow", 0)
		r.AddAttrs(slog.Uint64("lines", dropped))
		return direct.Handle(context.Background(), r) // whatever the log level is
	}}
	return slog.New(queuedHandler{handler(queue), queue})
}

// queuedHandler is the handler of a logger that NewLogger has returned.
type queuedHandler struct {
	slog.Handler
	queue *logQueue
}

// FlushLog waits until the lines of a logger of NewLogger are written, but only for a short time.
func FlushLog(log *slog.Logger) {
	if h, ok := log.Handler().(queuedHandler); ok {
		h.queue.flush(flushTimeout)
	}
}

// RegisterLogMetric registers the counter of the lines that a logger from NewLogger has dropped.
func RegisterLogMetric(r prometheus.Registerer, log *slog.Logger) {
	r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "leasehold_log_dropped_lines_total", Help: "Lines of the log that were dropped because its reader was gone or too slow.",
	}, func() float64 {
		if h, ok := log.Handler().(queuedHandler); ok {
			return float64(h.queue.dropped.Load())
		}
		return 0
	}))
}

func newFormatHandler(c config.Log, w io.Writer, o *slog.HandlerOptions) slog.Handler {
	if c.Format == "json" {
		return slog.NewJSONHandler(safejson.Writer{To: w}, o)
	}
	return slog.NewTextHandler(w, o)
}

// LevelOf returns the configured log level.
func LevelOf(c config.Log) (level slog.Level) {
	_ = level.UnmarshalText([]byte(c.Level)) // checked when the file was read
	return level
}
