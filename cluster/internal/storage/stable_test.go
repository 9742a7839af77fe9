package storage

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"testing"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// voterDir, in the environment, makes the test binary cast votes in a directory until it is killed.
const voterDir = "LEASEHOLD_TEST_VOTER_DIR"

func TestMain(m *testing.M) {
	if dir := os.Getenv(voterDir); dir != "" {
		castVotes(dir)
	}
	goleak.VerifyTestMain(m)
}

// castVotes votes as Raft does, in ever newer terms, and prints each vote that is stored.
func castVotes(dir string) {
	st, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Failed: func(err error) { panic(err) }})
	if err != nil {
		panic(err)
	}
	for term := uint64(1); ; term++ {
		if err := errors.Join(
			st.stable.SetUint64([]byte("CurrentTerm"), term),
			st.stable.SetUint64([]byte(keyLastVoteTerm), term),
			st.stable.Set([]byte(keyLastVoteCand), fmt.Appendf(nil, "candidate-%d", term)),
		); err != nil {
			panic(err)
		}
		fmt.Println(term)
	}
}

// TestVoteSurvivesKillWhole kills a process that votes, at moments spread over many votes, and finds term and candidate of one
// vote each time, never older than the newest that was acknowledged (hashicorp/raft#661).
func TestVoteSurvivesKillWhole(t *testing.T) {
	for votes := range 8 {
		dir := t.TempDir()
		cmd := exec.Command(os.Args[0], "-test.run=^$")
		cmd.Env = append(os.Environ(), voterDir+"="+dir)
		out, err := cmd.StdoutPipe()
		errtest.Must(t, err)
		errtest.Must(t, cmd.Start())
		lines := bufio.NewScanner(out)
		var acked uint64
		for range 3*votes + 1 {
			if !lines.Scan() {
				t.Fatalf("voter ended: %v", lines.Err())
			}
			if _, err := fmt.Sscan(lines.Text(), &acked); err != nil {
				t.Fatal(err)
			}
		}
		errtest.Must(t, cmd.Process.Kill())
		_ = cmd.Wait() // its error is that it was killed
		st := openTestStorage(t, dir)
		term, err := st.stable.GetUint64([]byte(keyLastVoteTerm))
		errtest.Must(t, err)
		candidate, err := st.stable.Get([]byte(keyLastVoteCand))
		if want := fmt.Sprintf("candidate-%d", term); err != nil || string(candidate) != want || term < acked {
			t.Errorf("vote after kill: term %d, candidate %q, %v; want %q, term at least %d", term, candidate, err, want, acked)
		}
	}
}

// TestVoteIsOneWrite stops between the halves of a vote: the old vote is still whole.
func TestVoteIsOneWrite(t *testing.T) {
	st := openTestStorage(t, t.TempDir())
	for _, key := range []string{keyLastVoteTerm, keyLastVoteCand} {
		// Raft compares the text, in requestVote.
		if _, err := st.stable.GetUint64([]byte(key)); err == nil || err.Error() != "not found" {
			t.Errorf("%s before any vote: error %v, want %q", key, err, "not found")
		}
	}
	vote := func(s raft.StableStore, term uint64, candidate string) error {
		return errors.Join(s.SetUint64([]byte(keyLastVoteTerm), term), s.Set([]byte(keyLastVoteCand), []byte(candidate)))
	}
	errtest.Must(t, vote(st.stable, 7, "a"))
	errtest.Must(t, st.stable.SetUint64([]byte(keyLastVoteTerm), 8))
	again := &voteStore{StableStore: st.bolt} // as after a crash
	term, err := again.GetUint64([]byte(keyLastVoteTerm))
	candidate, cerr := again.Get([]byte(keyLastVoteCand))
	if term != 7 || string(candidate) != "a" || err != nil || cerr != nil {
		t.Errorf("vote after half a vote: %d %q (%v, %v), want 7 \"a\"", term, candidate, err, cerr)
	}
	errtest.Must(t, vote(st.stable, 8, "b"))
	term, err = again.GetUint64([]byte(keyLastVoteTerm))
	if term != 8 || err != nil {
		t.Errorf("term after the whole vote: %d, %v, want 8", term, err)
	}
	if err := again.Set([]byte(keyLastVoteCand), []byte("c")); err == nil {
		t.Error("a candidate without a term was stored")
	}
	if v, err := st.stable.GetUint64([]byte("CurrentTerm")); !errors.Is(err, raftlog.ErrKeyNotFound) {
		t.Errorf("other keys: %d, %v", v, err)
	}
}
