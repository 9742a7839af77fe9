package dhcpv6

import (
	"errors"
	"fmt"
)

// Causes of parse errors. The Parse functions return them wrapped in a *ParseError.
var (
	ErrTruncated = errors.New("cut short")        // the input ends inside a header, or before the length that a header gives
	ErrLength    = errors.New("wrong length")     // the option's length is invalid for its code
	ErrValue     = errors.New("impossible value") // a field has an invalid value
	ErrTooDeep   = errors.New("too many relays")  // relay messages are nested more than 32 levels deep
)

// ErrTooLong is returned when a value, message or frame does not fit into 65,535 octets.
var ErrTooLong = errors.New("longer than 65535 octets")

// ParseError describes a malformed DHCPv6 message or option.
type ParseError struct {
	Option OptionCode // the malformed option; 0 if the error is in the message header, or if the option code is cut off
	Offset int        // position of the error, in octets from the start of the input
	Err    error      // the cause: ErrTruncated, ErrLength, ErrValue or ErrTooDeep
}

// Error returns the option's name, the offset and the cause.
func (e *ParseError) Error() string {
	if e.Option == optionNone {
		return fmt.Sprintf("dhcpv6: message at offset %d: %v", e.Offset, e.Err)
	}
	return fmt.Sprintf("dhcpv6: %v at offset %d: %v", e.Option, e.Offset, e.Err)
}

// Unwrap returns the cause: ErrTruncated, ErrLength, ErrValue or ErrTooDeep.
func (e *ParseError) Unwrap() error { return e.Err }

func parseError(code OptionCode, offset int, err error) error {
	return &ParseError{Option: code, Offset: offset, Err: err}
}
