package jsonlines

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strconv"
	"strings"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// ErrLine is wrapped by every error about a line that cannot be used.
var ErrLine = errors.New("bad line")

// LineError describes which line was refused, and why.
type LineError struct {
	Line  int    // line number, from 1
	Field string // name of the invalid JSON field; empty if the error is about the whole line
	Err   error  // the cause; it wraps ErrLine
}

// Error returns the line number and the name of the JSON field, followed by the cause.
func (e *LineError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("line %d: %v", e.Line, e.Err)
	}
	return fmt.Sprintf("line %d: %s: %v", e.Line, e.Field, e.Err)
}

// Unwrap returns why a JSON line is refused.
func (e *LineError) Unwrap() error { return e.Err }

// fieldError is a LineError without the line number.
type fieldError struct {
	field string
	err   error
}

func (e *fieldError) Error() string { return e.field + ": " + e.err.Error() }
func (e *fieldError) Unwrap() error { return e.err }

// newFieldError returns an error about a member of a JSON line. It wraps ErrLine.
func newFieldError(field, format string, args ...any) *fieldError {
	return &fieldError{field, fmt.Errorf("%w: "+format, append([]any{ErrLine}, args...)...)}
}

// verb is the kind of a line.
type verb uint8

const (
	sendChange verb = iota // sends a change
	begin                  // begins a resync
	complete               // ends a resync
)

// line is a parsed line.
type line struct {
	verb   verb
	change *ingestv1.Change // the change to send, if verb is sendChange; its age is not set yet
	at     timestamp        // the time of the lease's last transaction, or of its end
	links  bool             // whether the resync includes the source's links; used only if verb is begin
	prefix netip.Prefix     // as written in the line; the cluster stores it masked
}

// timestamp is the time of a change: either an absolute time on this machine's clock, or an age when the line was read.
type timestamp struct {
	absolute bool
	ms       int64 // milliseconds since 1970, or the age in milliseconds
}

// unix returns the time in milliseconds since 1970. now is when the line was read.
func (m timestamp) unix(now int64) int64 {
	if m.absolute {
		return m.ms
	}
	return now - m.ms
}

// Names of changes, the values of the member "change".
const (
	changeLease      = "lease"
	changeEnd        = "end"
	changeLink       = "link"
	changeRemoveLink = "remove-link"
	changeBegin      = "begin"
	changeComplete   = "complete"
)

// parse reads a line of JSON, which is one change. The error is a *fieldError that wraps ErrLine.
func parse(octets []byte) (line, error) {
	var head struct {
		Change  *string        `json:"change"`
		Address jsontext.Value `json:"address"`
		DUID    jsontext.Value `json:"duid"`
	}
	if err := decode(octets, &head, false); err != nil {
		return line{}, err
	}
	what := changeLease
	if head.Change != nil {
		what = normalize(*head.Change)
	}
	if head.DUID == nil || bytes.IndexByte(head.Address, '.') >= 0 { // else it is IPv6, and is read only once
		switch a, err := memberAddress(head.Address); {
		case err != nil:
			return line{}, newFieldError("address", "%w", err)
		case !a.Is4():
		case head.DUID != nil:
			return line{}, newFieldError("address", "%v is not IPv6: a lease of DHCPv4 has mac or client_id in place of duid and iaid", a)
		case what == changeLease:
			return parseLease4(octets, a)
		case what == changeEnd:
			return parseEnd4(octets, a)
		}
	}
	switch what {
	case changeLease:
		return parseLease(octets)
	case changeEnd:
		return parseEnd(octets)
	case changeLink:
		return parseLink(octets)
	case changeRemoveLink:
		return parseRemoveLink(octets)
	case changeBegin:
		var o beginObject
		err := decode(octets, &o, true)
		return line{verb: begin, links: o.Links}, err
	case changeComplete:
		var o completeObject
		err := decode(octets, &o, true)
		return line{verb: complete}, err
	}
	return line{}, newFieldError("change", "%.40q: want %s, %s, %s, %s, %s or %s", what,
		changeLease, changeEnd, changeLink, changeRemoveLink, changeBegin, changeComplete)
}

// beginObject begins a resync.
type beginObject struct {
	Change string `json:"change"`
	Links  bool   `json:"links"`
}

// completeObject ends a resync.
type completeObject struct {
	Change string `json:"change"`
}

// decode decodes a line that must have exactly one JSON object. With strict, an unknown member is an error.
func decode(octets []byte, into any, strict bool) error {
	if first := bytes.TrimLeft(octets, " \t\r\n"); len(first) == 0 || first[0] != '{' {
		return newFieldError("", "not a JSON object")
	}
	// Decode leniently: scripts write member names in upper or lower case, and a host name may be in any encoding.
	d := jsontext.NewDecoder(bytes.NewBuffer(octets), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	if err := json.UnmarshalDecode(d, into, jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false), json.RejectUnknownMembers(strict)); err != nil {
		return jsonError(octets, err)
	}
	if rest := bytes.TrimSpace(octets[d.InputOffset():]); len(rest) > 0 {
		return newFieldError("", "something is behind the object: %.40q", rest)
	}
	return nil
}

// jsonError converts an error of package json to a *fieldError that names the invalid JSON member.
func jsonError(octets []byte, err error) error {
	wrong, isSemantic := errors.AsType[*json.SemanticError](err)
	switch {
	case !isSemantic && bytes.ContainsAny(octets, "“”„"):
		return newFieldError("", "has typographic quotes: use plain ones (\")")
	case !isSemantic:
		return newFieldError("", "%w", err)
	case errors.Is(err, json.ErrUnknownName):
		return newFieldError(memberAt(wrong.JSONPointer), "no such member")
	}
	return newFieldError(memberAt(wrong.JSONPointer), "a JSON %s, want %s", nameOfKind(wrong.JSONKind), describeType(wrong.GoType))
}

// memberAt converts a JSON pointer to the form that error messages use, such as relays[0].peer.
func memberAt(p jsontext.Pointer) (name string) {
	for token := range p.Tokens() {
		if _, err := strconv.Atoi(token); err == nil && name != "" {
			name += "[" + token + "]"
		} else {
			name += "." + token
		}
	}
	return strings.TrimPrefix(name, ".")
}

func nameOfKind(k jsontext.Kind) string {
	switch k {
	case jsontext.KindBeginObject:
		return "object"
	case jsontext.KindBeginArray:
		return "array"
	}
	return k.String()
}

// describeType describes the JSON value that fits a Go type.
func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Uint32:
		return "a whole number from 0 to 4294967295"
	case reflect.Uint16, reflect.Uint8:
		return "a small whole number"
	case reflect.Float64:
		return "a number"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return "an array"
	case reflect.String:
		return "a string"
	}
	return "an object"
}
