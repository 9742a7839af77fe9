package dnsmasq

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/leasehold/leasehold/feed/text"
)

// Errors in a line of the lease file, in the file as a whole, or in an event.
var (
	ErrFields  = errors.New("wrong number of fields")
	ErrNumber  = errors.New("not a number in range")
	ErrAddress = errors.New("not a global unicast IPv6 address")
	ErrDUID    = errors.New("not a DUID")
	ErrLength  = errors.New("a time before 2001: this dnsmasq writes how long leases last, not when they end")
	ErrTorn    = errors.New("the last line has no line end: the file is incomplete, or an editor has saved it without one")
	ErrNoDUID  = errors.New("the server's DUID is missing: the file is incomplete, or this dnsmasq does not serve DHCPv6 (for its DHCPv4 leases use --ipv4)")
	ErrLarge   = errors.New("too large")
)

var (
	errCompressed = errors.New("it is compressed by gzip (unpack it into another file)")
	errEmptied    = errors.New("it is empty, but had the server's DUID before: check whether the disk is full")
	errNoFile     = errors.New("it is not a regular file, and dnsmasq's leases cannot be read from a pipe (write them into a file)")
)

// LineError describes what is wrong with a line of the lease file.
type LineError struct {
	File string
	Line int // line number, from 1
	Err  error

	text string // the line, or its beginning
}

// Error returns the file and the line number, followed by the cause.
func (e *LineError) Error() string { return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err) }

// Unwrap returns the cause, without the file and the line number.
func (e *LineError) Unwrap() error { return e.Err }

// openError adds advice for the operator to an error of opening the lease file.
func openError(err error) error {
	if at, is := errors.AsType[*fs.PathError](err); is && filepath.Base(at.Path) == "-" && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w (dnsmasq's leases cannot be read from standard input: write them into a file)", err)
	}
	return fmt.Errorf("%w%s", err, text.OpenAdvice(err, "dnsmasq", "dhcp-leasefile"))
}
