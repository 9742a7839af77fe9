package access

import (
	"cmp"
	"context"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/audit"
)

// Unary is a grpc.UnaryServerInterceptor. It refuses an unauthorized call, passes any other call to next, and writes the audit
// log.
func (g *Guard) Unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	c := g.callOf(ctx, info.FullMethod)
	if err := g.refuseRevoked(ctx, &c); err != nil {
		return nil, err
	}
	if why := g.check(&c, request); why != nil {
		if err := g.settle(&c, c.by(ctx), object(request), why); err != nil {
			return nil, err
		}
	}
	answer, err := next(ctx, request)
	if r, ok := request.(exportRequest); ok && r.GetExport() {
		c.action = audit.Export
	}
	if c.action != "" {
		g.write(&c, audit.Record{Who: c.by(ctx), On: cmp.Or(object(answer), object(request)), For: person(request), Err: err})
	}
	return answer, err
}

// Stream is a grpc.StreamServerInterceptor. It checks the caller's rights when the stream opens and when requests arrive, and
// writes the audit log.
func (g *Guard) Stream(server any, from grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	s := &stream{ServerStream: from, guard: g, call: g.callOf(from.Context(), info.FullMethod)}
	s.wrong = g.check(&s.call, nil)
	if err := s.settle(); err != nil {
		return err
	}
	err := next(server, s)
	if s.action != "" && !s.endless && s.begun {
		g.write(&s.call, audit.Record{Who: s.by(from.Context()), On: s.on, Err: err})
	}
	return err
}

// stream is a gRPC server stream whose requests are authorized.
type stream struct {
	grpc.ServerStream
	guard *Guard
	call
	begun    bool     // the first request has come
	checked  uint64   // mtls.Credentials.RevocationChanges when the caller was last checked
	answered bool     // the first answer was sent
	on       string   // what the first request is about
	wrong    *refusal // why the caller is refused once TLS is required; nil if the caller is authorized
}

func (s *stream) settle() error {
	if s.wrong == nil {
		return nil
	}
	return s.guard.settle(&s.call, s.by(s.Context()), s.on, s.wrong)
}

// RecvMsg receives a request. It authorizes the first request, which defines the purpose of the stream. A later request fails if
// the caller lacks the right and TLS has become required in the meantime.
func (s *stream) RecvMsg(request any) error {
	if err := s.ServerStream.RecvMsg(request); err != nil {
		return err
	}
	if err := s.refuseRevoked(); err != nil {
		return err
	}
	if !s.begun {
		s.begun, s.on, s.wrong = true, object(request), s.guard.check(&s.call, request)
		return s.settle()
	}
	if s.wrong != nil && s.guard.required() {
		return s.settle()
	}
	return nil
}

// SendMsg sends an answer. The first answer of an endless stream is recorded in the audit log.
func (s *stream) SendMsg(answer any) error {
	if !s.answered {
		s.answered = true
		if s.endless {
			s.guard.write(&s.call, audit.Record{Who: s.by(s.Context()), On: s.on})
		}
	}
	return s.ServerStream.SendMsg(answer)
}
