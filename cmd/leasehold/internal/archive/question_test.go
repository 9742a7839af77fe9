package archive

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestTextThatWasNeverThereIsNotNobody(t *testing.T) {
	r := newRecorder(t)
	r.at(30, begins, one, "ann")
	r.runTo(60)
	file, err := Open(r.path)
	errtest.Must(t, err)
	defer file.Close()
	at := time.UnixMilli(t0 + 15_000)
	for text, want := range map[string]string{"ann": Nobody, "02:00:5e:00:53:01": Nobody, "ANN": NotRecorded, "kitchen": NotRecorded} {
		if got, err := Ask(t.Context(), file, text, at, at); err != nil || got.Verdict != want || got.UnknownText != (want == NotRecorded) {
			t.Errorf("%s: %+v, %v; want %s", text, got, err, want)
		}
	}
}
