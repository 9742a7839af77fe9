package ingest

import (
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// A source has one address family. A session of the other family is refused as a whole, not change by change: otherwise its resync would be
// empty, and would end all leases of the source.

// greet records the family in a feeder's Hello. An IPv4 agent is accepted even if the cluster cannot store IPv4 yet; the Welcome reports that.
func (l *localSession) greet(f ingestv1.Family) error {
	l.family = binding.AnyFamily
	switch {
	case f == ingestv1.Family_FAMILY_IPV6:
		return l.setFamily(binding.IPv6)
	case f == ingestv1.Family_FAMILY_IPV4:
		return l.setFamily(binding.IPv4)
	}
	l.ipv4.Store(l.service.sessions.Family(l.session.Source) == binding.IPv4)
	return nil
}

func (l *localSession) setFamily(f binding.Family) error {
	has := l.service.sessions.Family(l.session.Source)
	if has != f && has != binding.AnyFamily {
		return l.otherFamily(has, f)
	}
	l.family, l.settled = f, has == f
	l.ipv4.Store(f == binding.IPv4)
	return nil
}

// checkFamily returns why the session must end instead of proposing these valid changes.
func (l *localSession) checkFamily(changes []fsm.Change) error {
	for i := range changes {
		switch f := changes[i].Family(); {
		case f == l.family || f == binding.AnyFamily:
		case l.family != binding.AnyFamily:
			return l.otherFamily(l.family, f)
		default:
			if err := l.setFamily(f); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *localSession) otherFamily(has, sent binding.Family) error {
	return l.refuseSession(ingestv1.RefusalOtherFamily, fmt.Sprintf("source %q has %v leases or links, and a source has one family: "+
		"feed %v under another source name", l.session.Source, has, sent))
}

func (l *localSession) refuseSession(reason, text string) error {
	l.service.metrics.invalid.Inc()
	s := status.New(codes.InvalidArgument, text)
	if d, err := s.WithDetails(&errdetails.ErrorInfo{Reason: reason, Domain: errorDomain}); err == nil {
		s = d
	}
	return s.Err()
}
