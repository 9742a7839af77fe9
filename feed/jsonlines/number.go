package jsonlines

import (
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"strings"
)

// whole is an unsigned integer of 32 bits. It also accepts the forms "7200" and 7200.0, which converters from tables write, and "0x00040001",
// which routers write for an IAID.
type whole uint32

// UnmarshalJSON takes a whole number as scripts write it. Its error is a *json.UnmarshalTypeError.
func (w *whole) UnmarshalJSON(text []byte) error {
	if digits, is := strings.CutPrefix(normalize(strings.Trim(string(text), `"`)), "0x"); is {
		n, err := strconv.ParseUint(digits, 16, 32)
		if err != nil {
			return mistyped(text, reflect.TypeFor[uint32]())
		}
		*w = whole(n)
		return nil
	}
	n, err := number(text, reflect.TypeFor[uint32]())
	if err == nil && (n < 0 || n > math.MaxUint32 || n != math.Trunc(n)) {
		err = mistyped(text, reflect.TypeFor[uint32]())
	}
	if err == nil {
		*w = whole(n)
	}
	return err
}

// seconds is a number of seconds, which may be written as text, too.
type seconds float64

// UnmarshalJSON takes a number of seconds as scripts write it. Its error is a *json.UnmarshalTypeError.
func (s *seconds) UnmarshalJSON(text []byte) error {
	n, err := number(text, reflect.TypeFor[float64]())
	if err == nil {
		*s = seconds(n)
	}
	return err
}

// number reads a JSON number, or a JSON string that has one, as some scripts write numbers.
func number(text []byte, want reflect.Type) (float64, error) {
	digits := strings.TrimSpace(strings.Trim(string(text), `"`))
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || strings.Trim(digits, "+-.0123456789eE") != "" {
		return 0, mistyped(text, want)
	}
	return n, nil
}

// mistyped returns the error that encoding/json would return for a value of the wrong type.
func mistyped(text []byte, want reflect.Type) error {
	kind := "number " + string(text[:min(len(text), 40)])
	switch text[0] {
	case '"':
		kind = "string"
	case '{':
		kind = "object"
	case '[':
		kind = "array"
	case 't', 'f':
		kind = "bool"
	}
	return &json.UnmarshalTypeError{Value: kind, Type: want}
}

// normalize returns a keyword in lower case, and without surrounding spaces.
func normalize(word string) string { return strings.ToLower(strings.TrimSpace(word)) }
