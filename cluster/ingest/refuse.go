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

// What the ErrorInfo of a refused change says.
const (
	reasonInvalidChange = "INVALID_CHANGE"
	errorDomain         = "leasehold"
)

// changeError is why a change may not be stored.
type changeError struct {
	change int    // index in its batch, from 0
	field  string // of message Change, as in proto/ingest/v1
	err    error  // wraps binding.ErrInvalid
}

// Error names the feeder's change that is refused, the field and the reason.
func (e *changeError) Error() string {
	return fmt.Sprintf("change %d: %s: %v", e.change, e.field, e.err)
}

// Unwrap returns why a change of a feeder is refused.
func (e *changeError) Unwrap() error { return e.err }

// newChangeError is why a feeder's change is refused, a changeError whose change is yet to be filled in.
func newChangeError(field, format string, args ...any) *changeError {
	return &changeError{field: field, err: fmt.Errorf("%w: "+format, append([]any{binding.ErrInvalid}, args...)...)}
}

// refusal is the answer to a feeder whose batch is refused: INVALID_ARGUMENT that names the batch and, in words and as
// ErrorInfo, change and field, so that the feeder can take the change out and go on.
func refusal(sequence uint64, err error) error {
	s := status.New(codes.InvalidArgument, fmt.Sprintf("batch %d: %v", sequence, err))
	info := &errdetails.ErrorInfo{Reason: reasonInvalidChange, Domain: errorDomain,
		Metadata: map[string]string{"sequence": strconv.FormatUint(sequence, 10)}}
	var c *changeError
	if errors.As(err, &c) {
		info.Metadata["change"], info.Metadata["field"] = strconv.Itoa(c.change), c.field
	}
	if d, errDetails := s.WithDetails(info); errDetails == nil {
		s = d
	}
	return s.Err()
}

// invalidField returns the name of the field that makes a feeder's change invalid: the first with which a valid binding becomes invalid.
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
	if sound.Valid = b.Valid; sound.Validate() != nil {
		return "valid"
	}
	if sound.LinkName = b.LinkName; sound.Validate() != nil {
		return "link_name"
	}
	if sound.Options = b.Options; sound.Validate() != nil {
		return "options"
	}
	return "relays"
}

// parseAddress reads an address in a feeder's change that may be absent, which is ::.
func parseAddress(field string, octets []byte) (netip.Addr, *changeError) {
	if len(octets) == 0 {
		return netip.IPv6Unspecified(), nil
	}
	if len(octets) != 16 {
		return netip.Addr{}, newChangeError(field, "%d octets, want 16", len(octets))
	}
	return netip.AddrFrom16([16]byte(octets)), nil
}
