package archive

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/typed"
)

var (
	unixSeconds = regexp.MustCompile(`^@?\d{9,10}(\.\d+)?$`)
	// zone matches a time that ends with UTC or a numeric offset. Names such as CST or IST do not match, because each stands for several zones. A
	// comment in parentheses may follow, as in the date of a mail.
	zone = regexp.MustCompile(`^(.*:\d\d(?:[.,]\d+)?) ?(?:Z|UTC|GMT|UT|(?:UTC|GMT)?([+-]\d\d)(?::?(\d\d))?)(?: ?\(.*\))?$`)
)

// ParseTime reads a time in the form of RFC 3339, of a mail's Date (RFC 5322 3.3) or of Apache's log, or as seconds since 1970. It refuses
// one without a zone: a guess could name another customer.
func ParseTime(text string) (time.Time, error) {
	s := strings.Join(strings.Fields(strings.ToUpper(strings.Trim(typed.Trim(text), `[]"`))), " ")
	s = strings.TrimSpace(strings.TrimPrefix(s, "DATE:"))
	if unixSeconds.MatchString(s) {
		seconds, err := strconv.ParseFloat(strings.TrimPrefix(s, "@"), 64)
		return time.UnixMilli(int64(seconds * 1000)).UTC(), err
	}
	offset := "+0000"
	parts := zone.FindStringSubmatch(s)
	if parts != nil {
		s, offset = parts[1], cmp.Or(parts[2], "+00")+cmp.Or(parts[3], "00")
	} else {
		s = strings.TrimRight(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	}
	for _, date := range []string{"2006-01-02T", "2006-01-02 ", "Mon, 2 Jan 2006 ", "2 Jan 2006 ", "2/Jan/2006:"} {
		switch t, err := time.Parse(date+"15:04:05 -0700", s+" "+offset); {
		case err != nil || t.Unix() <= 0: // 1970 or earlier is a program's zero value, not a real time
		case parts != nil:
			return t.UTC(), nil
		default:
			return time.Time{}, fmt.Errorf("the time %.80q has no zone, or only a name of one: end it with Z for UTC, or with an offset such as +02:00", text)
		}
	}
	return time.Time{}, fmt.Errorf("the time %.80q: want seconds and a zone, as in 2026-11-25T14:03:07+01:00, \"Wed, 25 Nov 2026 14:03:07 +0100\" or "+
		"\"25/Nov/2026:14:03:07 +0100\", or seconds since 1970", text)
}
