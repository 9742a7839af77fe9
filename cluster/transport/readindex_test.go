package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

var errNoLeader = errors.New("does not lead")

// leads answers questions as a leader does, in its 7th term.
func leads(_ context.Context, r IndexRequest) (IndexAnswer, error) {
	if r.TermOnly {
		return IndexAnswer{Term: 7}, nil
	}
	if r.LastIndex == 0 {
		return IndexAnswer{}, errNoLeader
	}
	if r.Idle {
		r.LastIndex *= 2 // so that the test sees it
	}
	return IndexAnswer{Index: r.LastIndex + 1, Term: 7, Unproven: r.NodeID == "a"}, nil
}

// askUntilConnected asks until the connection for it is there.
func askUntilConnected(t *testing.T, from, to *Transport, r IndexRequest) (IndexAnswer, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		a, err := from.AskIndex(ctx, "b", to.LocalAddr(), r)
		if !errors.Is(err, errNotConnected) && !errors.Is(err, errAsking) {
			return a, err
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			t.Fatal("no connection")
		}
	}
}

func TestAskIndex(t *testing.T) {
	c := nodeCredentials(t, "a", "b")
	for _, tc := range []struct {
		name     string
		from, to *Transport
	}{
		{"clear text", newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")},
		{"TLS", newSecureTransport(t, "a", c[0]), newSecureTransport(t, "b", c[1])},
	} {
		tc.to.AnswerIndexes(leads)
		answer(t, tc.to) // Raft's own connections are answered beside
		for _, q := range []struct {
			r    IndexRequest
			want IndexAnswer
			err  error
		}{
			{IndexRequest{NodeID: "a", ClusterID: "id", LastIndex: 41}, IndexAnswer{Index: 42, Term: 7, Unproven: true}, nil},
			{IndexRequest{NodeID: "a", ClusterID: "id", LastIndex: 41, Idle: true}, IndexAnswer{Index: 83, Term: 7, Unproven: true}, nil},
			{IndexRequest{NodeID: "a", ClusterID: "id"}, IndexAnswer{}, errNoIndex},
			{IndexRequest{NodeID: "a", ClusterID: "id", TermOnly: true}, IndexAnswer{Term: 7}, nil},
		} {
			got, err := askUntilConnected(t, tc.from, tc.to, q.r)
			if d := cmp.Diff(q.want, got); d != "" || !errors.Is(err, q.err) {
				t.Errorf("%s, %+v: %v (-want +got):\n%s", tc.name, q.r, err, d)
			}
		}
	}
}

// A question that is given up frees its caller at once. Its answer may come later, and is not taken for that of the next question.
func TestAskIndexGivenUp(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	from.layer.patience = time.Minute
	asked, release := make(chan struct{}), make(chan struct{})
	var lines atomic.Int64
	to.AnswerIndexes(func(ctx context.Context, r IndexRequest) (IndexAnswer, error) {
		if r.TermOnly {
			lines.Add(1) // each connection begins so
		}
		if r.LastIndex == 13 {
			close(asked)
			<-release
		}
		return leads(ctx, r)
	})
	answer(t, to)
	if _, err := askUntilConnected(t, from, to, IndexRequest{NodeID: "a", LastIndex: 1}); err != nil {
		t.Fatal(err)
	}
	before := lines.Load()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-asked
		cancel()
	}()
	if a, err := from.AskIndex(ctx, "b", to.LocalAddr(), IndexRequest{NodeID: "a", LastIndex: 13}); err == nil {
		t.Errorf("answer of a leader that hangs: %+v", a)
	}
	close(release)
	for i := range uint64(3) {
		if a, err := from.AskIndex(t.Context(), "b", to.LocalAddr(), IndexRequest{NodeID: "a", LastIndex: i + 2}); err != nil || a.Index != i+3 {
			t.Errorf("afterwards: %+v, %v, want index %d", a, err, i+3)
		}
	}
	if n := lines.Load() - before; n != 0 {
		t.Errorf("%d more connections", n)
	}
}

// A node that hangs is left alone after a second, so that gRPC is asked at once.
func TestAskIndexOfOneThatHangs(t *testing.T) {
	const hangs = 13 // the last index of the questions that get no answer
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	to.AnswerIndexes(func(ctx context.Context, r IndexRequest) (IndexAnswer, error) {
		if r.LastIndex == hangs {
			<-ctx.Done()
		}
		return leads(ctx, r)
	})
	answer(t, to)
	if _, err := askUntilConnected(t, from, to, IndexRequest{NodeID: "a", LastIndex: 1}); err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	waittest.Until(t, "the connection is given up", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond) // no answer comes, however long the caller waits
		defer cancel()
		_, err := from.AskIndex(ctx, "b", to.LocalAddr(), IndexRequest{NodeID: "a", LastIndex: hangs})
		return errors.Is(err, errNotConnected)
	})
	if took := time.Since(begun); took < indexPatience || took > time.Minute {
		t.Errorf("the connection was given up after %v, want about %v", took, indexPatience)
	}
}

// A connection that is not used stays open.
func TestIdleIndexConnection(t *testing.T) {
	layer := newTestLayer(t, "c", "b")
	layer.stall = time.Millisecond
	to := New(layer, hclog.NewNullLogger())
	defer to.Close()
	to.AnswerIndexes(leads)
	answer(t, to)
	c, err := net.Dial("tcp", string(to.LocalAddr()))
	errtest.Must(t, err)
	defer c.Close()
	if _, err := c.Write([]byte("LHRAFT\x00\x02\x01c\x01b\x01x\x02id")); err != nil {
		t.Fatal(err)
	}
	errtest.Must(t, c.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read %d octets, %v, want none and an open connection", n, err)
	}
}

// A connection for read indexes has these octets. However many of them come, nothing is answered before a whole question is there.
func TestIndexOctets(t *testing.T) {
	to := newTestTransport(t, "c", "b")
	to.AnswerIndexes(leads)
	answer(t, to)
	ask := append([]byte("LHRAFT\x00\x02\x01c\x01b\x01x\x02id"), 2, 0, 0, 0, 0, 0, 0, 1, 0)
	want := []byte{1, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 7}
	for n := range len(ask) + 1 {
		c, err := net.Dial("tcp", string(to.LocalAddr()))
		errtest.Must(t, err)
		if _, err := c.Write(ask[:n]); err != nil {
			t.Fatal(err)
		}
		errtest.Must(t, c.(*net.TCPConn).CloseWrite())
		got, err := io.ReadAll(c)
		if n < len(ask) {
			want := []byte{}
			if !bytes.Equal(got, want) {
				t.Errorf("%d octets are answered with %x", n, got)
			}
		} else if !bytes.Equal(got, want) {
			t.Errorf("answer %x, %v, want %x", got, err, want)
		}
		_ = c.Close()
	}
}

// Whoever answers at the address of another server gets no question.
func TestAskIndexOfAnother(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "wiped")
	to.AnswerIndexes(func(context.Context, IndexRequest) (IndexAnswer, error) {
		t.Error("asked")
		return IndexAnswer{}, nil
	})
	answer(t, to)
	dialing := newTestTransport(t, "c", "a")
	if _, err := dialing.AskIndex(t.Context(), "b", to.LocalAddr(), IndexRequest{NodeID: "a", LastIndex: 1}); !errors.Is(err, errNotConnected) {
		t.Errorf("first question: %v", err)
	}
	v, _ := dialing.lines.Load(raft.ServerID("b"))
	line := v.(*indexLine)
	line.asking.Lock() // waits until the connection was refused
	if line.conn != nil {
		t.Error("connected")
	}
	line.asking.Unlock()
	var resp raft.AppendEntriesResponse
	if err := from.AppendEntries("wiped", to.LocalAddr(), &raft.AppendEntriesRequest{Term: 7}, &resp); err != nil || !resp.Success {
		t.Errorf("Raft's own message afterwards: %+v, %v", resp, err)
	}
}
