package requestor4

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

func reply(xid uint32, t dhcpv4.MessageType, options ...byte) []byte {
	return dhcpv4.AppendEnd(append((&dhcpv4.Header{Op: dhcpv4.BootReply, TransactionID: xid}).Append(nil, t), options...))
}

func framed(message []byte) []byte {
	b, mark := dhcpv4.OpenFrame(nil)
	return dhcpv4.CloseFrame(append(b, message...), mark)
}

func TestOnlyDoneCompletesAnAnswer(t *testing.T) {
	active, done := framed(reply(7, dhcpv4.MessageLeaseActive)), framed(reply(7, dhcpv4.MessageLeasequeryDone))
	for name, tc := range map[string]struct {
		stream []byte
		found  int
		want   string
	}{
		"whole":       {slices.Concat(active, active, done), 2, ""},
		"nothing":     {nil, 0, requestor.ErrTurnedAway.Error()},
		"without end": {active, 1, "answer incomplete: EOF"},
		"half an end": {slices.Concat(active, done[:100]), 1, "answer incomplete: unexpected EOF"},
		"another xid": {framed(reply(8, dhcpv4.MessageLeasequeryDone)), 0, "malformed answer: it has the xid of another query"},
		"unknown":     {framed(reply(7, dhcpv4.MessageLeaseUnknown)), 0, "malformed answer: it has DHCPLEASEUNKNOWN"},
		"refused":     {framed(reply(7, dhcpv4.MessageLeasequeryDone, 151, 3, 4, 'n', 'o')), 0, "server answered NotAllowed: no"},
		"terminated":  {slices.Concat(active, framed(reply(7, dhcpv4.MessageLeasequeryDone, 151, 1, 2))), 1, "server ended its answer with QueryTerminated"},
	} {
		found, got := 0, ""
		if err := ReadAnswer(bufio.NewReaderSize(bytes.NewReader(tc.stream), dhcpv4.MaxFrame), 7, func([]byte) error { found++; return nil }); err != nil {
			got = err.Error()
		}
		if found != tc.found || got != tc.want {
			t.Errorf("%s: %d messages and error %q, want %d and %q", name, found, got, tc.found, tc.want)
		}
	}
}

// The first server is silent. The second loses a query, and then sends what is no answer before the answer.
func TestUDPAsksAgainAndAsksTheNext(t *testing.T) {
	var servers []string
	var second net.PacketConn
	for range 2 {
		conn, err := net.ListenPacket("udp4", "127.0.0.1:0")
		errtest.Must(t, err)
		defer conn.Close()
		servers, second = append(servers, conn.LocalAddr().String()), conn
	}
	served := make(chan error, 1)
	go func() {
		var m dhcpv4.Message
		b := make([]byte, 1500)
		_, _, lost := second.ReadFrom(b)
		n, from, err := second.ReadFrom(b)
		if err = errors.Join(lost, err, m.Parse(b[:n])); err == nil {
			for _, answer := range [][]byte{{1}, b[:n], reply(m.TransactionID+1, dhcpv4.MessageLeaseUnknown), reply(m.TransactionID, dhcpv4.MessageLeaseActive)} {
				_, err = second.WriteTo(answer, from)
			}
		}
		served <- err
	}()
	var got []dhcpv4.MessageType
	each, q := func(m *dhcpv4.Message) error { got = append(got, m.Type); return nil }, Query{ClientID: []byte("a")}
	err := QueryUDP(t.Context(), servers, requestor.Config{MinBackoff: 10 * time.Millisecond, Tries: 13}, q, each)
	if err = errors.Join(err, <-served); err != nil || !slices.Equal(got, []dhcpv4.MessageType{dhcpv4.MessageLeaseActive}) {
		t.Errorf("answers %v, error %v", got, err)
	}
	if err := QueryUDP(t.Context(), servers[:1], requestor.Config{MinBackoff: time.Millisecond}, q, each); !errors.Is(err, requestor.ErrSilent) {
		t.Errorf("from a silent server: %v", err)
	}
}
