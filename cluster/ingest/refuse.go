package ingest

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Reason and domain in the gRPC ErrorInfo of a refused change.
const (
	reasonInvalidChange = "INVALID_CHANGE"
	errorDomain         = "leasehold"
)

// changeError is why a change may not be stored.
type changeError struct {
	change int    // index in its batch, from 0
	field  string // the invalid field of the message Change in proto/ingest/v1
	err    error  // wraps binding.ErrInvalid
}

// Error returns the index of the refused change, the invalid field and the reason.
func (e *changeError) Error() string {
	return fmt.Sprintf("change %d: %s: %v", e.change, e.field, e.err)
}

// Unwrap returns the reason for the refusal, which wraps binding.ErrInvalid.
func (e *changeError) Unwrap() error { return e.err }

// newChangeError returns a changeError for a field. The caller fills in the index of the change.
func newChangeError(field, format string, args ...any) *changeError {
	return &changeError{field: field, err: fmt.Errorf("%w: "+format, append([]any{binding.ErrInvalid}, args...)...)}
}

// refusal returns the INVALID_ARGUMENT status for a refused batch. Both its text and its ErrorInfo name the batch, the change and the field,
// so that the feeder can remove that change and continue.
func refusal(sequence uint64, err error) error {
	s := status.New(codes.InvalidArgument, fmt.Sprintf("batch %d: %v", sequence, err))
	info := &errdetails.ErrorInfo{Reason: reasonInvalidChange, Domain: errorDomain,
		Metadata: map[string]string{"sequence": strconv.FormatUint(sequence, 10)}}
	if c, ok := errors.AsType[*changeError](err); ok {
		info.Metadata["change"], info.Metadata["field"] = strconv.Itoa(c.change), c.field
	}
	if d, errDetails := s.WithDetails(info); errDetails == nil {
		s = d
	}
	return s.Err()
}

// invalidField returns the name of the field that makes a change invalid. It copies the fields one by one into a valid binding, until that
// binding becomes invalid.
func invalidField(c *binding.Change) string {
	switch c.Event {
	case binding.DefineLink:
		return "define_link"
	case binding.RemoveLink:
		return "remove_link"
	}
	b := &c.Binding
	sound := binding.Binding{Kind: b.Kind, Prefix: b.Prefix, DUID: binding.AppendDUID4(nil, 1, []byte{0}, nil), Valid: 1} // a DUID of both families
	if b.Prefix.Addr().Is4() {
		sound.Options = b.Options // they were checked, and may have what identifies the client
	}
	if sound.Validate() != nil {
		return "address"
	}
	if c.Event == binding.Upsert || len(b.DUID) > 0 {
		sound.DUID = b.DUID
	}
	if sound.Validate() != nil {
		return "duid"
	}
	if c.Event == binding.End {
		return "reason"
	}
	sound.Valid = b.Valid
	if sound.Validate() != nil {
		return "valid"
	}
	sound.LinkName = b.LinkName
	if sound.Validate() != nil {
		return "link_name"
	}
	sound.Options = b.Options
	if sound.Validate() != nil {
		return "options"
	}
	return "relays"
}

// parseAddress parses an optional IPv6 address in a change. An absent address becomes ::.
func parseAddress(field string, octets []byte) (netip.Addr, *changeError) {
	if len(octets) == 0 {
		return netip.IPv6Unspecified(), nil
	}
	if len(octets) != 16 {
		return netip.Addr{}, newChangeError(field, "%d octets, want 16", len(octets))
	}
	return netip.AddrFrom16([16]byte(octets)), nil
}
