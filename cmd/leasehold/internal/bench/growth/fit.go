package growth

import (
	"fmt"
	"math"
	"slices"
)

// Point is a cost that was measured at a size, for example at a number of bindings.
type Point struct{ Size, Cost float64 }

// Form is how a cost depends on a size.
type Form int

// The forms that Fit tries, from the simplest.
const (
	Constant    Form = iota // the same at every size
	Linear                  // a fixed part, and a part for each unit of size
	Logarithmic             // a fixed part, and a part for each time that the size is ten times larger
)

// Curve is a form with its numbers: Fixed + Each·size, or Fixed + Each·log10(size).
type Curve struct {
	Form        Form
	Fixed, Each float64
	Error       float64 // largest distance of a measured cost from the curve, as a share of the cost
}

// At is the cost that the curve gives for a size.
func (c Curve) At(size float64) float64 {
	switch c.Form {
	case Linear:
		return c.Fixed + c.Each*size
	case Logarithmic:
		return c.Fixed + c.Each*math.Log10(size)
	}
	return c.Fixed
}

// String says the form, and how far the measured costs are from it.
func (c Curve) String() string {
	how := [...]string{"constant", "linear", "logarithmic"}[c.Form]
	return fmt.Sprintf("%s, within %.0f %%", how, 100*c.Error)
}

// constantEnough is by which share costs may differ from their middle and still count as constant. Two runs at the same size differ as
// much.
const constantEnough = 0.1

// Fit finds the curve that fits measured costs: the constant one if all are close to it, else the closer of the others. Costs of 0 are left
// out. Sizes must be at least 1.
func Fit(points []Point) Curve {
	if points = measured(points); len(points) == 0 {
		return Curve{}
	}
	least, most := math.Inf(1), 0.0
	for _, p := range points {
		least, most = min(least, p.Cost), max(most, p.Cost)
	}
	constant := withError(Curve{Form: Constant, Fixed: (least + most) / 2}, points)
	if constant.Error <= constantEnough || len(points) < 2 {
		return constant
	}
	linear := Line(points)
	logarithmic := withError(regress(points, Logarithmic, math.Log10), points)
	if logarithmic.Error < linear.Error {
		return logarithmic
	}
	return linear
}

// Line is the straight line that fits measured costs best, for costs that are known to grow with each unit of size.
func Line(points []Point) Curve {
	if points = measured(points); len(points) == 0 {
		return Curve{}
	}
	return withError(regress(points, Linear, func(v float64) float64 { return v }), points)
}

// measured leaves out costs of 0: the error is a share of the cost, and 0 has none.
func measured(points []Point) []Point {
	return slices.DeleteFunc(slices.Clone(points), func(p Point) bool { return p.Cost <= 0 })
}

// regress finds Fixed and Each by least squares of the relative errors, so that small costs count as much as large ones.
func regress(points []Point, form Form, scale func(float64) float64) Curve {
	var w, x, y, xx, xy float64
	for _, p := range points {
		v, weight := scale(p.Size), 1/(p.Cost*p.Cost)
		w, x, y, xx, xy = w+weight, x+weight*v, y+weight*p.Cost, xx+weight*v*v, xy+weight*v*p.Cost
	}
	d := w*xx - x*x
	if d == 0 {
		return Curve{Form: form, Fixed: y / w}
	}
	each := (w*xy - x*y) / d
	return Curve{Form: form, Fixed: (y - each*x) / w, Each: each}
}

func withError(c Curve, points []Point) Curve {
	for _, p := range points {
		c.Error = max(c.Error, math.Abs(c.At(p.Size)-p.Cost)/p.Cost)
	}
	return c
}
