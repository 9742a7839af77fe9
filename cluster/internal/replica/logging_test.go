package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/raftlogger"
	"github.com/leasehold/leasehold/cluster/transport"
)

// TestSilentMemberIsOneWarning: Raft's library says many times that a member does not answer, and never what to do.
func TestSilentMemberIsOneWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unansweredPause = 10 * time.Minute
		var log bytes.Buffer
		l := raftlogger.New(slog.New(slog.NewTextHandler(&log, nil)), raftlogger.Options{MemberName: new(Replica).memberName})
		at := contract.Place{Raft: "192.0.2.2:5471", GRPC: "192.0.2.2:5470", Name: "node2"}.Address()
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
	if !new(Replica).planned("failed to appendEntries to", []any{"error", transport.ErrDeposed}) {
		t.Error("it is logged as trouble")
	}
}
