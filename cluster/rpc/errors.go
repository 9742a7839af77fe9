package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// domain is the ErrorInfo domain of the reasons that this project attaches to gRPC statuses.
const domain = "leasehold"

// causeKey is the key in a status's ErrorInfo.Metadata whose value is a notfresh.Cause.
const causeKey = "cause"

// mapping joins a sentinel, its status code and the reason that names it on the wire.
type mapping struct {
	err    error
	code   codes.Code
	reason string
}

// mappings returns the mapping between Go errors and gRPC statuses, with the most specific errors first.
func mappings() []mapping {
	return []mapping{
		{cluster.ErrTooOld, codes.FailedPrecondition, "TOO_OLD"},
		{cluster.ErrWrongCluster, codes.FailedPrecondition, "WRONG_CLUSTER"},
		{cluster.ErrRemoved, codes.FailedPrecondition, "REMOVED"},
		{cluster.ErrLastVoter, codes.FailedPrecondition, "LAST_VOTER"},
		{cluster.ErrQuorum, codes.FailedPrecondition, "QUORUM"},
		{fsm.ErrOutdated, codes.Aborted, "OUTDATED"},
		{cluster.ErrNoMember, codes.NotFound, "NO_MEMBER"},
		{cluster.ErrInvalid, codes.InvalidArgument, "INVALID"},
		{binding.ErrInvalid, codes.InvalidArgument, "INVALID_BINDING"},
		{fsm.ErrDiverged, codes.Unavailable, "DIVERGED"},
		{cluster.ErrNotLeader, codes.Unavailable, "NOT_LEADER"},
		{certificate.ErrRevoked, codes.Unavailable, "REVOKED"},
		{cluster.ErrBusy, codes.Unavailable, "BUSY"},
		{cluster.ErrUnknown, codes.Unavailable, "UNKNOWN_OUTCOME"},
		{cluster.ErrNotFresh, codes.Unavailable, "NOT_FRESH"},
		{cluster.ErrNoLeader, codes.Unavailable, "NO_LEADER"},
		{cluster.ErrNotRunning, codes.Unavailable, "NOT_RUNNING"},
		{context.Canceled, codes.Canceled, "CANCELED"},
		{context.DeadlineExceeded, codes.DeadlineExceeded, "DEADLINE_EXCEEDED"},
	}
}

// ToStatus converts err to a gRPC status error. If err wraps one of the project's sentinel errors, the status includes the name of that
// sentinel error, so that FromStatus can restore the error. A nil error, or an error that is already a status, is returned unchanged.
func ToStatus(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	for _, m := range mappings() {
		if !errors.Is(err, m.err) {
			continue
		}
		s, info := status.New(m.code, err.Error()), &errdetails.ErrorInfo{Reason: m.reason, Domain: domain}
		if cause := notfresh.Of(err); cause != "" && m.err == cluster.ErrNotFresh {
			info.Metadata = map[string]string{causeKey: string(cause)}
		}
		if d, detailErr := s.WithDetails(info); detailErr == nil {
			s = d
		}
		return s.Err()
	}
	return status.Error(codes.Internal, err.Error())
}

// FromStatus reverses ToStatus. If the status names a sentinel error, the result wraps that error. Otherwise, if the status code is Canceled
// or DeadlineExceeded, the result wraps the matching error of package context. Any other error is returned unchanged.
func FromStatus(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	for _, d := range s.Details() {
		info, ok := d.(*errdetails.ErrorInfo)
		if !ok || info.GetDomain() != domain {
			continue
		}
		for _, m := range mappings() {
			if m.reason != info.GetReason() {
				continue
			}
			if err = fmt.Errorf("%w: %w", m.err, err); m.err == cluster.ErrNotFresh {
				return notfresh.With(notfresh.Cause(info.GetMetadata()[causeKey]), err)
			}
			return err
		}
	}
	switch s.Code() {
	case codes.Canceled:
		return fmt.Errorf("%w: %w", context.Canceled, err)
	case codes.DeadlineExceeded:
		return fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	}
	return err
}
