package safejson

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestSameJSONWithoutWhatTerminalsObey(t *testing.T) {
	const name = "Köln\x7f\u009b\\\u202e\U000e0001."
	var out bytes.Buffer
	var back string
	errtest.Must(t, NewEncoder(&out).Encode(name))
	errtest.Must(t, json.Unmarshal(out.Bytes(), &back))
	if out.String() != `"Köln\u007f\u009b\\\u202e\udb40\udc01."`+"\n" || back != name {
		t.Errorf("wrote %+q, which is read as %+q", out.String(), back)
	}
	if n := testing.AllocsPerRun(10, func() { Escape(out.Bytes()) }); n != 0 {
		t.Errorf("%v allocations with nothing to escape", n)
	}
}
