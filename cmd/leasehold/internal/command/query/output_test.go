package query_test

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// seen is closed by the first octet that is printed.
type seen struct {
	once sync.Once
	c    chan struct{}
}

func (s *seen) Write(b []byte) (int, error) {
	s.once.Do(func() { close(s.c) })
	return len(b), nil
}

// TestStreamPrintsClientsAsTheyCome: with --stream a client is printed while the server has yet to tell of the next.
func TestStreamPrintsClientsAsTheyCome(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	errtest.Must(t, err)
	printed := &seen{c: make(chan struct{})}
	ended := make(chan error, 1)
	go func() { ended <- answerSlowly(l, printed.c) }()
	c := query.QueryCommand()
	c.SetArgs([]string{"link-address", "2001:db8::1", "--stream", "--rounds", "1", "--data-timeout", "20s", "--server", l.Addr().String()})
	c.SetOut(printed)
	c.SetErr(io.Discard)
	if err := c.ExecuteContext(t.Context()); err != nil {
		t.Errorf("the first client was not printed before the answer went on: %v", err)
	}
	errtest.Must(t, l.Close())
	errtest.Must(t, <-ended)
}

// answerSlowly answers one query with a client, and ends the answer when that was printed.
func answerSlowly(l net.Listener, printed <-chan struct{}) error {
	conn, err := l.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	frame, err := dhcpv6.NewReader(conn, nil).Next()
	if err != nil {
		return err
	}
	m, err := dhcpv6.ParseMessage(frame)
	if err != nil {
		return err
	}
	id, _ := m.Options.First(dhcpv6.OptionClientID)
	first, err := dhcpv6.AppendFrame(nil, dhcpv6.Message{Type: dhcpv6.MessageLeasequeryReply, TransactionID: m.TransactionID, Options: leasequerytest.Cat(
		leasequerytest.Opt(leasequerytest.OptClientID, id), leasequerytest.Opt(leasequerytest.OptServerID, []byte{0, 3, 0, 1, 9}),
		leasequerytest.ClientData("client", 1, leasequerytest.IAAddr("2001:db8::1", 1, 2)))})
	if err != nil {
		return err
	}
	last, err := dhcpv6.AppendFrame(nil, dhcpv6.Message{Type: dhcpv6.MessageLeasequeryDone, TransactionID: m.TransactionID})
	if err != nil {
		return err
	}
	if _, err := conn.Write(first); err != nil {
		return err
	}
	<-printed
	_, err = conn.Write(last)
	return err
}
