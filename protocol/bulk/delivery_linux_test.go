package bulk

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// written is a connection with a real socket, on which a test plays the sender.
type written struct {
	*conn
	t       *testing.T
	client  *net.TCPConn
	queries *querylog.Log
}

func newWritten(t *testing.T) written {
	l := listen(t)
	defer l.Close()
	client, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	errtest.Must(t, err)
	socket, err := l.Accept()
	errtest.Must(t, err)
	t.Cleanup(func() { client.Close(); socket.Close() })
	queries := querylog.New()
	return written{&conn{server: newFixture(t, Config{Queries: queries}, &script{}).Server, socket: socket}, t, client, queries}
}

func (w written) answer() {
	q := &query{start: w.position(), answer: &reply{}}
	_, err := w.socket.Write(make([]byte, 100))
	errtest.Must(w.t, err)
	q.outcome.Kind, q.end = querylog.Bulk, w.position()
	w.record(q, time.Now(), true, "")
}

func (w written) ended(end querylog.End, reason string) bool {
	r := w.queries.Records(false)
	return len(r) > 0 && r[0].Outcomes[0].End == end && strings.Contains(r[0].Outcomes[0].Reason, reason)
}

func TestAnswerIsCompleteWhenItHasArrived(t *testing.T) {
	w := newWritten(t)
	var err error
	errtest.Must(t, control(w.client, func(fd int) {
		dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
		err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	}))
	if errors.Is(err, unix.EPERM) {
		t.Skip("this kernel lets only root attach a filter to a TCP socket")
	}
	errtest.Must(t, err)
	w.answer()
	waittest.Until(t, "the answer is cut off", func() bool {
		w.checkDelivery(time.Now().Add(peerTimeout))
		return w.ended(querylog.CutOff, "MTU")
	})
	if answers, _ := w.queries.Totals(); answers != 0 || !w.delivery.stuck.Load() {
		t.Errorf("%d answers are complete; stuck: %v", answers, w.delivery.stuck.Load())
	}
	errtest.Must(t, control(w.client, func(fd int) { errtest.Must(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)) }))
	waittest.Until(t, "the answer is complete", func() bool {
		w.checkDelivery(time.Now())
		return w.ended(querylog.Complete, "") && !w.delivery.stuck.Load()
	})
}

func TestAnswerToARequestorThatHasLeft(t *testing.T) {
	w := newWritten(t)
	w.client.Close()
	w.answer()
	w.awaitDelivery()
	if w.close(); !w.ended(querylog.CutOff, "nothing of the answer") {
		t.Errorf("recorded %+v", w.queries.Records(false))
	}
}

func TestRequestorReadsAndResets(t *testing.T) {
	w := newWritten(t)
	errtest.Must(t, control(w.client, func(fd int) { errtest.Must(t, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)) }))
	w.answer()
	_, err := io.ReadFull(w.client, make([]byte, 100))
	errtest.Must(t, err)
	reset(w.client)
	w.client.Close()
	_, err = w.socket.Read(make([]byte, 1))
	if w.endDelivery(err != nil); !w.ended(querylog.Complete, "") {
		t.Errorf("recorded %+v", w.queries.Records(false))
	}
}
