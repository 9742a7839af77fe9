package plot_test

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench/plot"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestWriteIsReadable: the drawing is well-formed, names what it shows, and stays inside its frame whatever the values are.
func TestWriteIsReadable(t *testing.T) {
	line := func(values ...float64) []plot.Line {
		l := plot.Line{Name: "a < b"}
		for i, v := range values {
			l.Points = append(l.Points, plot.Point{X: float64(i + 1), Y: v})
		}
		return []plot.Line{l, {Name: "other", Points: l.Points}}
	}
	var b strings.Builder
	err := plot.Write(&b, "costs", 2,
		plot.Chart{Title: "memory", X: "bindings", Y: "octets", Lines: line(1, 40, 1e10)},
		plot.Chart{Title: "time", X: "window", Y: "ms", LogY: true, Lines: line(0.2, 3000)},
		plot.Chart{Title: "nothing", X: "x", Y: "y", Lines: line(0, 0)},
		plot.Chart{Title: "empty", X: "x", Y: "y"})
	errtest.Must(t, err)
	d := xml.NewDecoder(strings.NewReader(b.String()))
	for {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"prefers-color-scheme: dark", ">octets<", ">10G<", "a &lt; b", "not measured"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the drawing lacks %q", want)
		}
	}
	for _, wrong := range []string{"NaN", "Inf", `="-`} {
		if strings.Contains(b.String(), wrong) {
			t.Errorf("the drawing has %q:\n%s", wrong, b.String())
		}
	}
}
