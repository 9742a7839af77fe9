package growth

// Point is a cost that was measured at a size, for example at a number of bindings.
type Point struct{ Size, Cost float64 }

// Line is a cost with a fixed part, and a part for each unit of size.
type Line struct{ Fixed, Each float64 }

// At is the cost that the line gives for a size.
func (l Line) At(size float64) float64 { return l.Fixed + l.Each*size }

// Fit returns the line that fits measured costs best. It takes the least squares of the relative errors, so that small costs count as much
// as large ones. Costs of 0 are left out: they have no relative error.
func Fit(points []Point) Line {
	var w, x, y, xx, xy float64
	for _, p := range points {
		if p.Cost > 0 {
			v, weight := p.Size, 1/(p.Cost*p.Cost)
			w, x, y, xx, xy = w+weight, x+weight*v, y+weight*p.Cost, xx+weight*v*v, xy+weight*v*p.Cost
		}
	}
	if w == 0 {
		return Line{}
	}
	d := w*xx - x*x
	if d == 0 {
		return Line{Fixed: y / w}
	}
	each := (w*xy - x*y) / d
	return Line{Fixed: (y - each*x) / w, Each: each}
}
