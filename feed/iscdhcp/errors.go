package iscdhcp

import (
	"errors"
	"fmt"
)

// Errors in a record. A RecordError wraps one of these.
var (
	ErrTorn    = errors.New("incomplete")
	ErrLong    = errors.New("too long")
	ErrString  = errors.New("invalid string")
	ErrSyntax  = errors.New("unexpected here")
	ErrNumber  = errors.New("not a number in range")
	ErrTime    = errors.New("not a time")
	ErrAddress = errors.New("not a global unicast IPv6 address or prefix")
	ErrKey     = errors.New("not an IAID and a DUID")
	ErrMissing = errors.New("missing")
	ErrRelays  = errors.New("unusable relay data")
)

var errAddress4 = errors.New("not an IPv4 address that a client can have")

// RecordError describes what is wrong with a record of the lease file, or with a statement in dhcpd's configuration.
type RecordError struct {
	File string
	Line int  // line number, from 1
	Kept bool // whether the lease is still used, without the invalid part
	Err  error
}

// Error returns the file and the line number, followed by the cause.
func (e *RecordError) Error() string { return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err) }

// Unwrap returns the cause, without the file and the line number.
func (e *RecordError) Unwrap() error { return e.Err }

// lineError is a RecordError without the file name.
type lineError struct {
	line int
	kept bool
	err  error
}

func (e *lineError) Error() string { return fmt.Sprintf("line %d: %v", e.line, e.err) }
func (e *lineError) Unwrap() error { return e.err }

// newLineError returns an error about the token t. what names the field, and may be empty.
func newLineError(t token, err error, what string) *lineError {
	const most = 64 // maximum length of the quoted value, in octets
	text := t.text
	if len(text) > most {
		text = text[:most]
	}
	if what == "" {
		return &lineError{line: t.line, err: fmt.Errorf("%w: %q", err, text)}
	}
	return &lineError{line: t.line, err: fmt.Errorf("%s: %w: %q", what, err, text)}
}
