package archive

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/internal/typed"
)

// AnswerObject is a question with its answer, as --json prints it.
type AnswerObject struct {
	Asked string `json:"asked"`
	At    int64  `json:"at,omitempty"` // in seconds since 1970; absent for a span
	Answer
}

// ErrNoAddress is the error for a mistyped address. Without it, the text would be taken as the id of a line that has had no leases.
var ErrNoAddress = errors.New("is no address, and no line of the archive")

var addressLike = regexp.MustCompile(`\d\W*\.\W*\d{1,3}\W*\.|::|[[:xdigit:]]{4}:.*:|^\s*$`)

const macOctets = 6

// Ask answers a question about an address, a client or a line. A zero time is the beginning or the end of the file.
func Ask(ctx context.Context, file *File, text string, from, until time.Time) (o AnswerObject, err error) {
	if o.Asked = typed.Trim(text); from.Equal(until) && !from.IsZero() {
		o.At = from.Unix()
	}
	if p, noAddress := searchtext.ParseAddress(text); noAddress == nil {
		if o.Asked = p.String(); p.IsSingleIP() {
			o.Asked = p.Addr().String()
		}
		o.Answer, err = file.Address(ctx, p, from, until)
		return o, err
	}
	if o.Answer, err = file.Client(ctx, text, from, until); err != nil || len(o.Holders)+len(o.Near)+len(o.Leads) > 0 {
		return o, err
	}
	ever, err := file.Client(ctx, text, time.Time{}, time.Time{})
	switch {
	case err != nil || len(ever.Holders)+len(ever.Leads) > 0:
	case addressLike.MatchString(text) && !strings.HasPrefix(o.Asked, typed.TextMark): // the id of a line may contain an address
		err = fmt.Errorf("%.80q %w", text, ErrNoAddress)
	case len(typed.MaybeHex(o.Asked)) != macOctets: // it may be a host name, or the id of a line in other letters
		o.Verdict, o.UnknownText = NotRecorded, true
	}
	return o, err
}
