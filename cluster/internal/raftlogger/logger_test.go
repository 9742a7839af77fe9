package raftlogger

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestRaftLogsThroughSlog(t *testing.T) {
	var out bytes.Buffer
	to := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo}))
	l := New(to, Options{}).Named("snapshot").With("peer", "b")
	l.Debug("not shown")
	l.Trace("not shown")
	l.Warn("failed to get previous log", "error", "not shown")
	l.Info("started", "term", 3)
	l.Warn("slow", "took", hclog.Fmt("%d ms", 12))
	l.Error("gone")
	l.StandardLogger(nil).Print("plain")
	for _, want := range []string{
		`level=INFO msg=started component=raft component=raft.snapshot peer=b term=3`, `level=WARN msg=slow`, `took="12 ms"`, `level=ERROR msg=gone`, `msg=plain`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("log lacks %q:\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "not shown") {
		t.Errorf("log shows what is below its level:\n%s", out.String())
	}
	if l.Name() != "raft.snapshot" || len(l.ImpliedArgs()) != 2 {
		t.Errorf("name %q, implied %v", l.Name(), l.ImpliedArgs())
	}
}

// TestRaftWarnsOnlyOfTrouble: what belongs to a healthy start is no warning, and what lasts is one.
func TestRaftWarnsOnlyOfTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := New(slog.New(slog.NewTextHandler(&log, nil)), Options{})
		l.Warn("no known peers, aborting election")
		l.Warn("heartbeat timeout reached, starting election", "last-leader-addr", raft.ServerAddress(""), "last-leader-id", raft.ServerID(""))
		l.Warn("failed to contact", "server-id", raft.ServerID("b"), "time", 610*time.Millisecond)
		for range 8 { // of two elections a minute apart
			l.Error("failed to make requestVote RPC", "error", errors.New("connection refused"))
			<-time.After(time.Second)
			l.Named("x").Error("failed to make requestVote RPC", "error", errors.New("connection refused"))
			<-time.After(time.Minute)
		}
		if got := log.String(); strings.Count(got, "level=INFO") != 19 || strings.Count(got, "\n") != 19 {
			t.Errorf("want 19 lines at INFO:\n%s", got)
		}
		log.Reset()
		l.Warn("heartbeat timeout reached, starting election", "last-leader-addr", raft.ServerAddress("a:1"), "last-leader-id", raft.ServerID("a"))
		l.Warn("failed to contact", "server-id", raft.ServerID("b"), "time", 1800*time.Millisecond)
		for range 12 {
			l.Error("failed to make requestVote RPC", "error", errors.New("connection refused"))
			<-time.After(time.Second)
		}
		if got := log.String(); strings.Count(got, "level=WARN") != 2 || strings.Count(got, "level=ERROR") != 2 {
			t.Errorf("want 2 lines at WARN, and 2 at ERROR after 10 s:\n%s", got)
		}
	})
}
