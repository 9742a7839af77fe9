package transport

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// shortened is a follower's log, all of one term, with the entries from first to last. A snapshot has the earlier ones.
type shortened struct{ first, last, term uint64 }

// appendEntries does what Raft does with entries.
func (s *shortened) appendEntries(req *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	resp := &raft.AppendEntriesResponse{Term: req.Term, LastLog: s.last}
	if req.PrevLogEntry < s.first || req.PrevLogEntry > s.last || req.PrevLogTerm != s.term {
		return resp
	}
	for _, e := range req.Entries {
		s.last = max(s.last, e.Index)
	}
	resp.Success = true
	return resp
}

// A leader that has missed a follower's answers continues after the follower's last entry, and sends no snapshot.
func TestFollowerThatIsAheadIsFound(t *testing.T) {
	entries := func(first, last uint64) (out []*raft.Log) {
		for ; first <= last; first++ {
			out = append(out, &raft.Log{Index: first, Term: 3})
		}
		return out
	}
	for name, tc := range map[string]struct {
		follower    shortened
		first, last uint64 // that the leader sends
		deposed     bool   // the leader: the next one has changed its log meanwhile, to what the follower has
		takes       bool
		ends        uint64 // the follower's log, then
		snapshot    uint64 // 0: none
		installs    bool
	}{
		"it has all of them":                        {follower: shortened{50, 80, 3}, first: 20, last: 60, takes: true, ends: 80},
		"it has some of them":                       {follower: shortened{50, 80, 3}, first: 20, last: 90, takes: true, ends: 90},
		"it has others":                             {follower: shortened{50, 80, 2}, first: 60, last: 90, ends: 80},
		"it has others, and now the leader too":     {follower: shortened{50, 80, 2}, first: 60, last: 90, deposed: true, ends: 80},
		"it has more than the leader, who was away": {follower: shortened{50, 200, 3}, first: 20, last: 60, ends: 200},
		"it is behind":                              {follower: shortened{1, 10, 3}, first: 20, last: 60, ends: 10},
		"it has the snapshot":                       {follower: shortened{50, 80, 3}, snapshot: 40, ends: 80},
		"it has its last entry":                     {follower: shortened{50, 80, 3}, snapshot: 60, ends: 80},
		"it lacks the snapshot":                     {follower: shortened{50, 80, 3}, snapshot: 90, installs: true, ends: 80},
		"its log is not the leader's":               {follower: shortened{50, 80, 2}, snapshot: 60, installs: true, ends: 80},
	} {
		t.Run(name, func(t *testing.T) {
			from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
			from.KnowLog(func(index, leads uint64) (uint64, bool) {
				if tc.deposed {
					return tc.follower.term, index <= 100 && leads > 4
				}
				return 3, index <= 100 && leads == 4
			})
			done, installed := make(chan struct{}), false
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				for {
					select {
					case rpc := <-to.Consumer():
						if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
							rpc.Respond(tc.follower.appendEntries(req), nil)
						} else {
							installed = true
							rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
						}
					case <-done:
						return
					}
				}
			}()
			takes := false
			if tc.snapshot > 0 {
				var resp raft.InstallSnapshotResponse
				req := &raft.InstallSnapshotRequest{Term: 4, LastLogIndex: tc.snapshot, LastLogTerm: 3}
				if err := from.InstallSnapshot("b", to.LocalAddr(), req, &resp, strings.NewReader("")); err != nil || !resp.Success {
					t.Errorf("install snapshot: %+v, %v", resp, err)
				}
			} else {
				var resp raft.AppendEntriesResponse
				req := &raft.AppendEntriesRequest{Term: 4, PrevLogEntry: tc.first - 1, PrevLogTerm: 3, Entries: entries(tc.first, tc.last)}
				if err := from.AppendEntries("b", to.LocalAddr(), req, &resp); err != nil {
					t.Error(err)
				}
				takes = resp.Success
			}
			close(done)
			<-ended
			type outcome struct {
				Takes, Installed bool
				Ends             uint64
			}
			if d := cmp.Diff(outcome{tc.takes, tc.installs, tc.ends}, outcome{takes, installed, tc.follower.last}); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

func TestHeldLeaderSendsNoSnapshot(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	from.Hold(func() bool { return true })
	err := from.InstallSnapshot("b", to.LocalAddr(), &raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 90}, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
	if !errors.Is(err, ErrHeld) {
		t.Errorf("got %v, want ErrHeld", err)
	}
}
