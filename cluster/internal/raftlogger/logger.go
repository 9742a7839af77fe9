// Package raftlogger writes the messages of hashicorp/raft as slog records. Some of Raft's warnings are normal in every election,
// start and stop. The package logs these at a lower severity, so that the remaining warnings indicate real problems.
package raftlogger

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Options has what only a running node knows. Each function may be nil, and must not write to the logger that calls it.
type Options struct {
	// Planned reports whether a warning or an error is the result of something planned, such as a stop. It is then logged at Debug.
	Planned func(msg string, args []any) bool
	// MemberName is the name of the member with the id or, if that is empty, at the address; empty if it is not known.
	MemberName func(id raft.ServerID, at raft.ServerAddress) string
}

const rootName = "raft"

// New returns a logger for Raft that writes to a slog.Logger, whose level alone decides what is written.
func New(to *slog.Logger, o Options) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: rootName, Level: hclog.Off, Output: io.Discard}) // a sink gets every level
	l.RegisterSink(&sink{Options: o, to: to.With("component", rootName), passing: map[string]span{}, warned: map[string]time.Time{}})
	return l
}

// sink gets the messages of one logger. It needs no lock: hclog calls it for one message at a time.
type sink struct {
	Options
	to      *slog.Logger
	passing map[string]span      // by message: since when it has been coming
	warned  map[string]time.Time // by a member's name: the last warning that it does not answer
}

// Accept writes one message of Raft's library.
func (s *sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	l, to := s.level(level, msg, args), s.to
	if !to.Enabled(context.Background(), l) {
		return
	}
	if name != rootName {
		to = to.With("component", name)
	}
	for i, a := range args { // hclog has copied them
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	to.Log(context.Background(), l, msg, args...)
}
