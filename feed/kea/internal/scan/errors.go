package scan

import (
	"errors"
	"fmt"
	"net/netip"
)

// Errors in a line of a lease file. A LineError wraps one of these, or the error of the field's parser.
var (
	ErrColumns = errors.New("wrong number of columns")
	ErrTooLong = errors.New("line too long")
	ErrNumber  = errors.New("not a number in range")
	ErrAddress = errors.New("not a global unicast IPv6 address")
	ErrDUID    = errors.New("not a DUID")
	ErrRelays  = errors.New("unusable relay data")
	ErrHeader  = errors.New("this is no lease file of Kea")
	ErrShared  = errors.New("two delegated prefixes are the same network")
	ErrTorn    = errors.New("last line is not complete")
)

// LineError describes what is wrong with a line of a lease file.
type LineError struct {
	File  string
	Line  int    // from 1, the header included
	Field string // name of the column; empty when it is the line as a whole
	Kept  bool   // the lease is used, only without this field
	Err   error
}

// Error returns the file, the line and the field, followed by the cause.
func (e *LineError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err)
	}
	return fmt.Sprintf("%s:%d: field %s: %v", e.File, e.Line, e.Field, e.Err)
}

// Outcome returns the log message: what happens to the line, and what to do if only Kea's operator can correct it.
func (e *LineError) Outcome() string {
	switch {
	case errors.Is(e.Err, ErrShared):
		return "two leases of the lease file are for the same prefix, and the cluster keeps only the one that was renewed last. In Kea, give one of the two leases another prefix"
	case e.Kept:
		return "cannot use a field of a lease; feeding the lease without it"
	}
	return "cannot use a line of the lease file; skipping it"
}

// ErrorShared returns the error for two delegated prefixes that are the same network.
func ErrorShared(a, b netip.Prefix) error {
	return fmt.Errorf("%w: %v and %v are both %v", ErrShared, a, b, b.Masked())
}

// Unwrap returns what is wrong in Kea's lease file, without the place.
func (e *LineError) Unwrap() error { return e.Err }

// FieldError is a LineError without a file and a line number. Field is empty if the error is about the whole record.
type FieldError struct {
	Field string
	Err   error
}

// Error returns the field, followed by the cause.
func (e *FieldError) Error() string {
	if e.Field == "" {
		return e.Err.Error()
	}
	return "field " + e.Field + ": " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *FieldError) Unwrap() error { return e.Err }

// NewFieldError returns a *FieldError whose text has the beginning of the value.
func NewFieldError(field string, err error, value []byte) error {
	if start := Clip(value); len(start) < len(value) {
		return &FieldError{field, fmt.Errorf("%w: %q…", err, start)}
	}
	return &FieldError{field, fmt.Errorf("%w: %q", err, value)}
}

// ErrConfig is wrapped by every error about an invalid configuration of a source.
var ErrConfig = errors.New("kea source configuration")

// RecordError describes what is wrong with a lease in JSON.
type RecordError struct {
	Place string // the command, and the lease's position in it
	Field string // the invalid JSON member; empty if the error is about the whole lease
	Kept  bool   // the lease is used, only without this field
	Err   error
}

// Error returns the place and the member, followed by the cause.
func (e *RecordError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("%s: %v", e.Place, e.Err)
	}
	return fmt.Sprintf("%s: field %s: %v", e.Place, e.Field, e.Err)
}

// Unwrap returns what is wrong in Kea's answer, without the place.
func (e *RecordError) Unwrap() error { return e.Err }

// NewRecordError adds to an error of a field the place of its lease in a command or an answer.
func NewRecordError(err error, place string) *RecordError {
	e := NewLineError(err, place, 0, false)
	return &RecordError{Place: place, Field: e.Field, Err: e.Err}
}
