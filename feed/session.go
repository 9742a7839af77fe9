package feed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// errSilent ends a session when the node does not answer within Config.AnswerTimeout.
var errSilent = errors.New("no answer in time")

// answerWindow is how many octets of answers a node may send before the agent has read them.
const answerWindow = 64 << 10

// dialOptions returns the gRPC options of every session. Without a fixed window, gRPC pings the node after each acknowledgement, to estimate the
// bandwidth.
func dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithDisableRetry(), grpc.WithStaticStreamWindowSize(answerWindow)}
}

// session is one stream to one node. It sends the batches of the window and receives the answers.
type session struct {
	config Config
	window *window
	agent  *Agent
	epoch  uint64
	now    func() time.Time
	stream grpc.ClientStream
	watch  *watchdog
	node   string    // the node's address
	hello  time.Time // when the Hello was sent
	asked  time.Time // when the newest Look arrived

	subnetsSent time.Time // identifies the list of subnets that this session last sent, by the time when that list changed

	looks  chan *ingestv1.Look   // capacity 1: the node's request for a look
	looked chan *ingestv1.Looked // capacity 1: passes the result of a look to the sending goroutine

	welcomed bool // whether the node has accepted the session
	ipv4     bool // whether the session was opened for an IPv4 source
	acked    bool // whether the node has acknowledged anything, in its welcome or later
}

// run sends batches to the node at the address. It returns nil when everything is acknowledged. Otherwise the error is a gRPC status, or wraps
// errEpochLost, errTimeJumped, errProtocol, errSilent or errNewHandshake.
func (s *session) run(ctx context.Context, address string) error {
	conn, err := grpc.NewClient(address, append(dialOptions(), s.config.DialOptions...)...)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", address, err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	s.watch = newWatchdog(s.config.AnswerTimeout, s.window.awaitingAnswer, func() { cancel(errSilent) })
	defer s.watch.stop()
	err = s.feed(ctx, cancel, conn)
	if cause := context.Cause(ctx); err != nil && (errors.Is(cause, errSilent) || errors.Is(cause, errTimeJumped)) {
		err = cause
	}
	cancel(nil)
	if errClose := conn.Close(); err == nil && errClose != nil {
		return fmt.Errorf("close the connection to %s: %w", address, errClose)
	}
	if err != nil {
		if isNotGRPC(err) {
			address += " (is it a node's grpc.listen?)"
		}
		return fmt.Errorf("feed %s: %w", address, err)
	}
	return nil
}

// feed opens the stream and does the handshake. Then it sends batches and receives answers concurrently.
func (s *session) feed(ctx context.Context, cancel context.CancelCauseFunc, conn *grpc.ClientConn) error {
	var err error
	s.stream, err = conn.NewStream(ctx, &ingestv1.Ingest_ServiceDesc.Streams[0], ingestv1.Ingest_Feed_FullMethodName, grpc.ForceCodecV2(newCodec()))
	if err != nil {
		return err
	}
	if err := s.handshake(); err != nil {
		return err
	}
	var looking sync.WaitGroup
	defer looking.Wait()
	looks, endLooks := context.WithCancel(ctx)
	defer endLooks()
	looking.Go(func() {
		if err := s.answerLooks(looks); err != nil {
			cancel(err)
		}
	})
	answered := make(chan error, 1)
	go func() {
		err := s.receive()
		if err != nil {
			cancel(err) // a send that waits for room on the stream returns
		}
		answered <- err
	}()
	errSend := s.send(ctx, answered)
	if errSend != nil && !errors.Is(errSend, io.EOF) {
		cancel(errSend)
	}
	errReceive := <-answered
	if errors.Is(errSend, errNewHandshake) {
		return errSend
	}
	if errSend == nil {
		return nil // everything is acknowledged, however the node ends the stream
	}
	return errReceive // a failed send only says that the stream is over
}

// handshake sends the hello message and receives the node's welcome.
func (s *session) handshake() error {
	family := s.agent.family.get()
	hello := &ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{
		Hello: &ingestv1.Hello{Source: s.config.Source, Epoch: s.epoch, Instance: s.config.Instance, Family: family, Looks: true,
			Server: s.agent.server.Name, Servers: uint32(s.agent.server.Servers)},
	}}
	s.hello = time.Now()
	if err := s.stream.SendMsg(hello); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	answer := new(ingestv1.FeedResponse)
	if err := s.stream.RecvMsg(answer); err != nil {
		return err
	}
	welcome := answer.GetWelcome()
	if welcome == nil {
		return fmt.Errorf("first answer is %T, not a welcome: %w", answer.GetResponse(), errProtocol)
	}
	s.ipv4 = family == ingestv1.Family_FAMILY_IPV4
	if welcome.GetAppliedSequence() == 0 { // else a later recovery may yet lose that resync
		s.window.forgetHistoryBefore(welcome.GetResyncMemory())
	}
	done, err := s.window.resume(welcome.GetAppliedSequence(), int(welcome.GetMaxBytesInFlight()))
	if err != nil {
		return err
	}
	s.window.allowHolding(welcome.GetMayHold())
	s.welcomed = true
	s.agent.status.connected(s.node)
	s.agent.totals.add(func(t *Totals) { t.Sessions++ })
	s.acked = done != tally{}
	s.recordAck(done, nil)
	if s.acked || s.window.idle() {
		s.agent.outage.end(s.agent.log(), s.node, s.window, s.now())
	}
	s.watch.update()
	return nil
}

// recordAck adds what a node has acknowledged to the agent's totals, status and progress.
func (s *session) recordAck(done tally, ack *ingestv1.Ack) {
	s.agent.totals.acknowledge(done, ack)
	if ack.GetCounts().GetChanged() > 0 {
		s.agent.status.recordStored()
	}
	s.agent.status.acknowledged(done, s.now())
	if done.leases > 0 {
		s.config.Progress.Add(int64(done.leases))
	}
}

// send sends the batches of the window until all are acknowledged, and then closes the sending side. The channel answered carries the result of the
// receiving goroutine. If send reads that result, it puts the result back for the caller and returns.
func (s *session) send(ctx context.Context, answered chan error) error {
	signal(s.agent.status.due)
	for {
		if err := s.report(); err != nil {
			return err
		}
		if err := s.sendLooked(); err != nil {
			return err
		}
		b, sequence := s.window.take()
		if !s.ipv4 && s.agent.family.ipv4() { // after take: the family is set before its first batch is pushed
			if b != nil {
				b.body.Free()
			}
			return errNewHandshake
		}
		if b == nil {
			if s.window.done() {
				return s.closeSend()
			}
			select {
			case <-s.window.ready:
				continue
			case <-s.agent.status.due:
				signal(s.agent.status.due)
				continue
			case err := <-answered:
				answered <- err
				return io.EOF
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if s.window.inFlight() <= 1 {
			s.watch.update()
		}
		now := s.now() // first, so that a pause before the next line does not count twice
		header := appendSent(make([]byte, 0, 48), s.sinceHello())
		r := &request{header: b.appendHeader(header, sequence, now), body: b.body}
		octets := uint64(len(r.header) + r.body.Len())
		// Count the batch before it is sent, because its acknowledgement may be counted before SendMsg returns.
		s.agent.totals.add(func(t *Totals) { t.Batches++; t.Octets += octets })
		err := s.stream.SendMsg(r)
		b.body.Free()
		if err != nil {
			return err
		}
	}
}

// sinceHello returns the value of FeedRequest.sent_ms.
func (s *session) sinceHello() uint64 { return uint64(time.Since(s.hello).Milliseconds()) }

// closeSend sends a last report, and closes the sending side of the stream. If the stream is broken, the receiver gets the error.
func (s *session) closeSend() error {
	s.watch.update()
	signal(s.agent.status.due)
	if err := s.report(); err != nil {
		return err
	}
	return s.stream.CloseSend()
}

// report sends the node the agent's report if one is due.
func (s *session) report() error {
	select {
	case <-s.agent.status.due:
	default:
		return nil
	}
	report := s.agent.report()
	if len(report.GetRelationships()) > 0 {
		report.Subnets, s.subnetsSent = s.agent.subnets.reportIfNewer(s.subnetsSent, s.now())
	}
	return s.stream.SendMsg(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Report{Report: report}})
}

// sendLooked sends the answer to the node's request for a look, if there is one.
func (s *session) sendLooked() error {
	select {
	case looked := <-s.looked:
		return s.stream.SendMsg(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Looked{Looked: looked}, SentMs: s.sinceHello()})
	default:
		return nil
	}
}

// receive handles the node's answers until the stream ends. It returns nil if the stream ended after everything was acknowledged.
func (s *session) receive() error {
	answer := new(ingestv1.FeedResponse)
	for {
		proto.Reset(answer)
		switch err := s.stream.RecvMsg(answer); {
		case errors.Is(err, io.EOF) && s.window.done():
			return nil
		case errors.Is(err, io.EOF):
			return fmt.Errorf("the node ended the stream: %w", io.ErrUnexpectedEOF)
		case err != nil:
			return err
		}
		if err := s.handleAnswer(answer); err != nil {
			return err
		}
		if answer.GetLook() == nil { // a node that asks for looks may still fail to acknowledge
			s.watch.update()
		}
	}
}

// handleAnswer handles one answer of the node: an acknowledgement, or a request to send batches again or to look at the server.
func (s *session) handleAnswer(answer *ingestv1.FeedResponse) error {
	switch r := answer.GetResponse().(type) {
	case *ingestv1.FeedResponse_Ack:
		done, err := s.window.acknowledge(r.Ack.GetSequence())
		if err != nil {
			return err
		}
		if !s.acked {
			s.agent.outage.end(s.agent.log(), s.node, s.window, s.now())
		}
		s.acked = true
		s.recordAck(done, r.Ack)
	case *ingestv1.FeedResponse_Rewind:
		s.agent.totals.add(func(t *Totals) { t.Rewinds++ })
		return s.window.rewind(r.Rewind.GetNextSequence())
	case *ingestv1.FeedResponse_Look:
		select {
		case s.looks <- r.Look:
		default:
			return fmt.Errorf("a request for a look before the previous one was answered: %w", errProtocol)
		}
	default:
		return fmt.Errorf("unexpected answer %T: %w", r, errProtocol)
	}
	return nil
}
