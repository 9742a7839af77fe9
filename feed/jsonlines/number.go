package jsonlines

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// whole is an unsigned integer of 32 bits. It also accepts the forms "7200" and 7200.0, which converters from tables write, and "0x00040001",
// which routers write for an IAID.
type whole uint32

// errNumber is the error for a JSON value that is not a number of the wanted kind. The function jsonError adds the member's name and the wanted kind.
var errNumber = errors.New("wrong number")

// UnmarshalJSON accepts a whole number in any of the forms that scripts write, such as 7200, 7200.0, "7200" or "0x1c20".
func (w *whole) UnmarshalJSON(text []byte) error {
	if digits, is := strings.CutPrefix(normalize(strings.Trim(string(text), `"`)), "0x"); is {
		n, err := strconv.ParseUint(digits, 16, 32)
		*w = whole(n)
		return err
	}
	n, err := number(text)
	if n < 0 || n > math.MaxUint32 || n != math.Trunc(n) {
		return errNumber
	}
	*w = whole(n)
	return err
}

// seconds is a number of seconds, which may be written as text, too.
type seconds float64

// UnmarshalJSON accepts a number of seconds, written as a JSON number or as a string.
func (s *seconds) UnmarshalJSON(text []byte) error {
	n, err := number(text)
	*s = seconds(n)
	return err
}

// number reads a JSON number, or a JSON string that has one, as some scripts write numbers.
func number(text []byte) (float64, error) {
	digits := strings.TrimSpace(strings.Trim(string(text), `"`))
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || strings.Trim(digits, "+-.0123456789eE") != "" {
		return 0, errNumber
	}
	return n, nil
}

// normalize returns a keyword in lower case, and without surrounding spaces.
func normalize(word string) string { return strings.ToLower(strings.TrimSpace(word)) }
