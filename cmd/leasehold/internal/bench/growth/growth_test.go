package growth_test

import (
	"math"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/bench/growth"
)

// TestFitFindsTheForm: a cost of a known form is recognised, with its numbers, though it was measured with noise.
func TestFitFindsTheForm(t *testing.T) {
	sizes := []float64{1e6, 4e6, 10e6}
	for _, c := range []struct {
		name string
		cost func(float64) float64
		form growth.Form
	}{
		{"constant", func(float64) float64 { return 7 }, growth.Constant},
		{"linear", func(n float64) float64 { return 1e8 + 250*n }, growth.Linear},
		{"logarithmic", func(n float64) float64 { return 3 * math.Log10(n) }, growth.Logarithmic},
	} {
		var points []growth.Point
		for i, n := range sizes {
			points = append(points, growth.Point{Size: n, Cost: c.cost(n) * (1 + 0.01*float64(i%2))})
		}
		if c.form == growth.Logarithmic { // over a range in which it is not nearly constant
			for i, n := range []float64{10, 100, 1000} {
				points[i] = growth.Point{Size: n, Cost: c.cost(n)}
			}
		}
		curve := growth.Fit(points)
		if curve.Form != c.form || curve.Error > 0.02 {
			t.Errorf("%s: found %v", c.name, curve)
		}
		for _, p := range points {
			if got := curve.At(p.Size); math.Abs(got-p.Cost) > 0.02*p.Cost {
				t.Errorf("%s: %g at %g, want %g", c.name, got, p.Size, p.Cost)
			}
		}
	}
}

// TestOutageByHand: outages whose end can be reckoned without a program.
func TestOutageByHand(t *testing.T) {
	patient := growth.Patience{Rounds: 4, Pause: time.Second, Most: 10 * time.Second}
	o := growth.Outage{Relays: 90, Nodes: 3, Connections: 30, Cores: 2, Work: 10 * time.Millisecond, Least: time.Millisecond, Patience: patient}
	if r := o.Simulate(); r.Last.Round(time.Millisecond) != 151*time.Millisecond || r.Refused != 0 || r.GaveUp != 0 {
		t.Errorf("30 answers of 10 ms on 2 cores each: %+v, want 151 ms", r)
	}
	o.Connections = 10
	if r := o.Simulate(); r.GaveUp != 0 || r.Refused != 60*3 || r.Last < 900*time.Millisecond || r.Last > 1200*time.Millisecond {
		t.Errorf("with places for a third: %+v, want the others to come back after a second", r)
	}
	o.Patience.Rounds = 1
	if r := o.Simulate(); r.GaveUp != 60 {
		t.Errorf("relays that try once: %+v, want 60 without an answer", r)
	}
	o.Nodes, o.Relays, o.Connections, o.Cores = 1, 1, 1, 8
	if r := o.Simulate(); r.Last != 11*time.Millisecond {
		t.Errorf("one relay: %+v, want 11 ms: an answer is made by one core", r)
	}
}

// TestModelFitsARealRun: 900 relays that asked three real nodes on a machine with 2 cores, 200 connections to each allowed. Against prepared answers
// they began within 70 ms; a relay took 622 µs of the nodes' processor time. 994 connections were refused, half of the relays had their answers
// after 236 ms, and the last after 1,319 ms.
func TestModelFitsARealRun(t *testing.T) {
	r := growth.Outage{Relays: 900, Nodes: 3, Connections: 200, Cores: 2.0 / 3, Work: 622 * time.Microsecond, Spread: 70 * time.Millisecond,
		Patience: growth.Patience{Rounds: 4, Pause: time.Second, Most: 10 * time.Second}}.Simulate()
	t.Logf("%+v", r)
	for _, c := range []struct {
		name          string
		got, measured time.Duration
	}{{"median", r.Median, 236 * time.Millisecond}, {"last", r.Last, 1319 * time.Millisecond}} {
		if ratio := c.got.Seconds() / c.measured.Seconds(); ratio < 0.5 || ratio > 1.5 {
			t.Errorf("%s: %v, and %v were measured", c.name, c.got, c.measured)
		}
	}
}
