package transport

import (
	"bytes"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// nodeCredentials makes the credentials of nodes of one cluster.
func nodeCredentials(t *testing.T, names ...string) (out []*mtls.Credentials) {
	t.Helper()
	ca, own, err := authority.New("cluster", time.Hour)
	errtest.Must(t, err)
	dir := t.TempDir()
	write := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		errtest.Must(t, os.WriteFile(path, b, 0o600))
		return path
	}
	for _, name := range names {
		pair, err := ca.Issue(authority.Order{Usage: authority.Member, Valid: time.Hour, Names: []string{mtls.Identity{Cluster: "c", Role: mtls.Node, Name: name}.URI()}})
		errtest.Must(t, err)
		c, err := mtls.Load(mtls.Config{Certificate: write(name+".pem", pair.Certificate), Key: write(name+".key", pair.Key), CA: write("ca.pem", own.Certificate), Mode: mtls.Required})
		errtest.Must(t, err)
		out = append(out, c)
	}
	return out
}

func newSecureTransport(t *testing.T, id string, c *mtls.Credentials) *Transport {
	t.Helper()
	l := newTestLayer(t, "c", id)
	l.Secure(c)
	tr := New(l, hclog.NewNullLogger())
	t.Cleanup(func() {
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	})
	return tr
}

func TestRaftSpeaksTLS(t *testing.T) {
	c := nodeCredentials(t, "a", "b")
	from, to, clear := newSecureTransport(t, "a", c[0]), newSecureTransport(t, "b", c[1]), newTestTransport(t, "c", "x")
	answer(t, to)
	var resp raft.AppendEntriesResponse
	if err := from.AppendEntries("b", to.LocalAddr(), &raft.AppendEntriesRequest{Term: 7}, &resp); err != nil || !resp.Success {
		t.Errorf("with TLS: %+v, %v", resp, err)
	}
	if err := clear.AppendEntries("b", to.LocalAddr(), &raft.AppendEntriesRequest{Term: 7}, &resp); err == nil {
		t.Error("a node that requires TLS takes clear text")
	}
}

func TestSnapshotStreamsThroughTLS(t *testing.T) {
	c := nodeCredentials(t, "a", "b")
	from, to := newSecureTransport(t, "a", c[0]), newSecureTransport(t, "b", c[1])
	want, got := bytes.Repeat([]byte("lease"), 100_000), make(chan []byte, 1)
	go func() {
		rpc := <-to.Consumer()
		b, err := io.ReadAll(rpc.Reader)
		got <- b
		rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, err)
	}()
	var resp raft.InstallSnapshotResponse
	if err := from.InstallSnapshot("b", to.LocalAddr(), &raft.InstallSnapshotRequest{Term: 7, Size: int64(len(want))}, &resp, bytes.NewReader(want)); err != nil || !resp.Success {
		t.Fatalf("%+v, %v", resp, err)
	}
	if !bytes.Equal(<-got, want) {
		t.Error("the snapshot arrived changed")
	}
}

// Programs that connect and say nothing, or stop in the middle of a handshake, have no place that a node needs.
func TestSilentConnectionsKeepNoNodeOut(t *testing.T) {
	c := nodeCredentials(t, "a", "b")
	from, to := newSecureTransport(t, "a", c[0]), newSecureTransport(t, "b", c[1])
	answer(t, to)
	for i := range 2 * MaxConns {
		s, err := net.Dial("tcp", string(to.LocalAddr()))
		errtest.Must(t, err)
		defer s.Close()
		if i%2 == 0 {
			if _, err := s.Write([]byte{0x16, 3, 1, 2, 0}); err != nil { // the head of a handshake record
				t.Log(err) // it has made room already
			}
		}
	}
	var resp raft.AppendEntriesResponse
	if err := from.AppendEntries("b", to.LocalAddr(), &raft.AppendEntriesRequest{Term: 7}, &resp); err != nil || !resp.Success {
		t.Errorf("beside %d silent connections: %+v, %v", 2*MaxConns, resp, err)
	}
}
