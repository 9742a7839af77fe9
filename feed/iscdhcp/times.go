package iscdhcp

import (
	"math"
	"strconv"
	"time"
)

// parseTime parses the time after cltt or ends, and returns it in seconds since 1970. There are three forms: "1 2026/11/23 09:21:20" (in UTC,
// with the day of the week first), "epoch 1795425680" and "never".
func parseTime(words []token) (int64, *lineError) {
	first := words[0]
	switch {
	case first.is("never") && len(words) == 1:
		return never, nil
	case first.is("epoch") && len(words) == 2:
		n, err := strconv.ParseUint(string(words[1].text), 10, 63)
		if err != nil || n > math.MaxInt64/2000 {
			return 0, newLineError(words[1], ErrTime, "")
		}
		return int64(n), nil
	case len(words) == 3 && len(first.text) == 1 && first.text[0] >= '0' && first.text[0] <= '6':
		// dhcpd writes the year with four or more digits, and the other fields with two.
		t, err := time.Parse("2006/01/02 15:04:05", string(words[1].text)+" "+string(words[2].text))
		if err != nil {
			return 0, newLineError(words[1], ErrTime, "")
		}
		return t.Unix(), nil
	}
	return 0, newLineError(first, ErrTime, "")
}

// parseUint32 reads a decimal number of dhcpd's lease file.
func parseUint32(t token) (uint32, *lineError) {
	n, err := strconv.ParseUint(string(t.text), 10, 32)
	if err != nil {
		return 0, newLineError(t, ErrNumber, "")
	}
	return uint32(n), nil
}
