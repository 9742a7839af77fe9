package cluster

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/raftlogger"
	"github.com/leasehold/leasehold/cluster/transport"
)

// TestSilentMemberIsOneWarning: Raft's library says many times that a member does not answer, and never what to do.
func TestSilentMemberIsOneWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unansweredPause = 10 * time.Minute
		var log bytes.Buffer
		l := raftlogger.New(slog.New(slog.NewTextHandler(&log, nil)), raftlogger.Options{MemberName: new(Node).memberName})
		at := place{raft: "192.0.2.2:5471", grpc: "192.0.2.2:5470", name: "node2"}.address()
		for range 9 {
			l.Error("failed to heartbeat to", "peer", at, "error", errors.New("connection refused"))
			l.Error("failed to appendEntries to", "peer", raft.Server{ID: "b", Address: at}, "error", errors.New("connection refused"))
			<-time.After(time.Minute)
		}
		if got := log.String(); strings.Count(got, "level=INFO") != 18 || strings.Count(got, "node2 does not answer") != 1 || strings.Contains(got, "level=ERROR") {
			t.Errorf("want one plain warning, and the others at INFO:\n%s", got)
		}
		<-time.After(unansweredPause)
		l.Error("failed to heartbeat to", "peer", at)
		if got := log.String(); strings.Count(got, "node2 does not answer") != 2 {
			t.Errorf("want another warning after %v:\n%s", unansweredPause, got)
		}
	})
}

// TestOldLeaderBlamesNoMember: a message that is not sent because its term is over says nothing about the member that it was for.
func TestOldLeaderBlamesNoMember(t *testing.T) {
	if !new(Node).planned("failed to appendEntries to", []any{"error", transport.ErrDeposed}) {
		t.Error("it is logged as trouble")
	}
}

// TestFoundingIsNoWarning: a node logs what it waits for, and warns when that takes too long.
func TestFoundingIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		to := slog.New(slog.NewTextHandler(&log, nil))
		var w waiting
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
