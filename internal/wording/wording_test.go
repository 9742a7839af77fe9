package wording

import "testing"

// The texts are those of the releases 6f0941c, 3a04e583 and 92378d31. Do not reword them.
func TestReleasedRefusalsAreRecognized(t *testing.T) {
	for text, want := range map[string]struct{ unknown, needsTLS bool }{
		"this requestor is not in the server's configuration": {unknown: true},
		"active leasequery is not allowed in clear: use TLS":  {needsTLS: true},
		"active leasequery is not allowed without TLS":        {needsTLS: true},
		"QUERY_BY_RELAY_ID needs TCP":                         {},
	} {
		if IsUnknownRequestor(text) != want.unknown || IsActiveNeedsTLS(text) != want.needsTLS {
			t.Errorf("%q is not recognized as %+v", text, want)
		}
	}
}
