package scan_test

import (
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

func TestEscapes(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{"", ""}, {"plain", "plain"}, {"a&#x2cb", "a,b"}, {"&#x26", "&"}, {"&#x00&#xff", "\x00\xff"}, {"&#x2C", ","},
		{"&#x26#x2c", "&#x2c"},     // one pass: what an escape stands for is not looked at again
		{"&#x26&#x23x2c", "&#x2c"}, // likewise
		{"a&#x2c;", "a,;"},
		// What is no escape stands for itself: kea-admin lease-dump escapes commas alone.
		{"R&D&#x2c", "R&D,"}, {"&", "&"}, {"a&#", "a&#"}, {"&#x2", "&#x2"}, {"&#xg0", "&#xg0"}, {"&amp;", "&amp;"}, {"&&#x26", "&&"}, {"a&#X2c", "a&#X2c"},
	} {
		if got := scan.AppendUnescaped(nil, []byte(tc.text)); string(got) != tc.want {
			t.Errorf("%q: %q, want %q", tc.text, got, tc.want)
		}
	}
}
