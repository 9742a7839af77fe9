package cli

import (
	"errors"
	"strings"
	"testing"
)

func TestCSVHasOnlyText(t *testing.T) {
	for cell, want := range map[string]string{
		"eth0/1": "eth0/1", "Zürich 東": "Zürich 東", "a,b": `"a,b"`, "": "", "a-b": "a-b",
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", " =1": "' =1", "＝1": "'＝1", "a;=1": "a;'=1",
		"\t=1": `"""\t=1"""`, "a\r\nb": `"""a\r\nb"""`, "a\u202eb": `"""a\u202eb"""`, "\xff": `"""\xff"""`,
	} {
		var b strings.Builder
		w := NewCSV(&b)
		if err := errors.Join(w.Write("x", cell), w.Flush()); err != nil || b.String() != "x,"+want+"\n" {
			t.Errorf("%q is written as %q, %v; want %q", cell, b.String(), err, want)
		}
	}
}
