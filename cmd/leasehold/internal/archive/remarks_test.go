package archive

import (
	"strings"
	"testing"
)

func TestBridgedGapsGiveOneRemark(t *testing.T) {
	gaps := []Gap{{10, 12, "short", ""}, {20, 50, "long", ""}, {55, 56, "short", ""}}
	for n, want := range map[int]string{
		1: "missing from 1970-01-01T00:00:10Z to 1970-01-01T00:00:12Z: short.",
		3: "in 3 gaps between 1970-01-01T00:00:10Z and 1970-01-01T00:00:56Z; the longest is from 1970-01-01T00:00:20Z to 1970-01-01T00:00:50Z: long.",
	} {
		if got := (Answer{Bridged: gaps[:n]}).Remarks(); len(got) != 2 || !strings.HasSuffix(got[0], want) { // the last remark is about times
			t.Errorf("%d gaps: %q, want %q", n, got, want)
		}
	}
}
