package plot

import (
	"fmt"
	"html"
	"io"
	"math"
	"slices"
	"strings"
)

// Chart is one pair of axes with lines on it.
type Chart struct {
	Title string
	X, Y  string // what the axes count, with the unit
	LogX  bool   // each step of the axis is ten times the last; values must be above 0
	LogY  bool
	Lines []Line
}

// Line is a line through measured values.
type Line struct {
	Name   string // shown above the chart where there are several lines
	Points []Point
}

// Point is one measured value.
type Point struct{ X, Y float64 }

// Sizes in pixels.
const (
	width, height           = 360, 250 // the size of one chart, including its labels
	left, right, top, below = 62, 16, 46, 44
	innerWidth, innerHeight = width - left - right, height - top - below
)

// style is the CSS of the charts. Colour-blind people can distinguish its colours, on a light and on a dark background.
const style = `<style>
text { font: 12px sans-serif; fill: #24292f } .title { font-weight: bold } .back { fill: #ffffff } .grid { stroke: #d0d7de } .end { text-anchor: end } .middle { text-anchor: middle }
.line { fill: none; stroke-width: 2 } .s0 { stroke: #0072b2 } .s1 { stroke: #c05600 } .s2 { stroke: #007a5a } .s3 { stroke: #a04080 }
.t0 { fill: #0072b2 } .t1 { fill: #c05600 } .t2 { fill: #007a5a } .t3 { fill: #a04080 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .back { fill: #0d1117 } .grid { stroke: #3d444d }
.s0 { stroke: #56b4e9 } .s1 { stroke: #f0a040 } .s2 { stroke: #40c8a0 } .s3 { stroke: #e090c0 }
.t0 { fill: #56b4e9 } .t1 { fill: #f0a040 } .t2 { fill: #40c8a0 } .t3 { fill: #e090c0 } }
</style>
`

// colours is the number of line colours in style. A chart with more lines repeats the colours.
const colours = 4

// Write draws charts as one SVG, with this many columns.
func Write(w io.Writer, title string, columns int, charts ...Chart) error {
	columns = max(1, min(columns, len(charts)))
	rows := (len(charts) + columns - 1) / columns
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%[2]d" role="img" aria-label="%s">`+"\n", columns*width, rows*height, html.EscapeString(title))
	b.WriteString(style)
	b.WriteString(`<rect class="back" width="100%" height="100%"/>` + "\n")
	for i, c := range charts {
		fmt.Fprintf(&b, `<g transform="translate(%d %d)">`+"\n", i%columns*width, i/columns*height)
		c.draw(&b)
		b.WriteString("</g>\n")
	}
	b.WriteString("</svg>\n")
	_, err := io.WriteString(w, b.String())
	return err
}

func (c Chart) draw(b *strings.Builder) {
	var xs, ys []float64
	for _, l := range c.Lines {
		for _, p := range l.Points {
			xs, ys = append(xs, p.X), append(ys, p.Y)
		}
	}
	text := func(x, y int, class, s string) {
		fmt.Fprintf(b, `<text x="%d" y="%d" class="%s">%s</text>`+"\n", x, y, class, html.EscapeString(s))
	}
	text(left, 16, "title", c.Title)
	text(left+innerWidth/2, height-8, "middle", c.X)
	fmt.Fprintf(b, `<text transform="translate(14 %d) rotate(-90)" class="middle">%s</text>`+"\n", top+innerHeight/2, html.EscapeString(c.Y))
	if len(xs) == 0 {
		text(left+innerWidth/2, top+innerHeight/2, "middle", "not measured")
		return
	}
	x, y := newAxis(xs, c.LogX), newAxis(ys, c.LogY)
	atX := func(v float64) float64 { return left + x.position(v)*innerWidth }
	atY := func(v float64) float64 { return top + (1-y.position(v))*innerHeight }
	for _, t := range y.ticks {
		fmt.Fprintf(b, `<path class="grid" d="M%d %.1fH%d"/>`+"\n", left, atY(t), left+innerWidth)
		text(left-6, int(atY(t))+4, "end", label(t))
	}
	for _, t := range x.ticks {
		text(int(atX(t)), top+innerHeight+16, "middle", label(t))
	}
	names := left
	for i, l := range c.Lines {
		colour := i % colours
		if len(c.Lines) > 1 {
			text(names, 34, fmt.Sprintf("t%d", colour), l.Name)
			names += 14 + 7*len(l.Name)
		}
		var path strings.Builder
		for j, p := range l.Points {
			fmt.Fprintf(&path, "%c%.1f %.1f", "ML"[min(j, 1)], atX(p.X), atY(p.Y))
			fmt.Fprintf(b, `<circle class="t%d" cx="%.1f" cy="%.1f" r="3"/>`+"\n", colour, atX(p.X), atY(p.Y))
		}
		fmt.Fprintf(b, `<path class="line s%d" d="%s"/>`+"\n", colour, path.String())
	}
}

// axis maps values to positions from 0 to 1.
type axis struct {
	low, high float64 // the values at both ends of the axis, or their base-10 logarithms if log is set
	log       bool
	ticks     []float64
}

func newAxis(values []float64, log bool) axis {
	least, most := slices.Min(values), slices.Max(values)
	if log {
		a := axis{low: math.Floor(math.Log10(least)), high: math.Ceil(math.Log10(most)), log: true}
		a.high = max(a.high, a.low+1)
		for e := a.low; e <= a.high; e++ {
			a.ticks = append(a.ticks, math.Pow(10, e))
		}
		return a
	}
	most = max(most, 0)
	if most == 0 {
		most = 1
	}
	step := math.Pow(10, math.Floor(math.Log10(most/2)))
	for _, larger := range []float64{1, 2, 2.5, 5, 10} {
		if most/(step*larger) <= 5 {
			step *= larger
			break
		}
	}
	a := axis{high: math.Ceil(most/step) * step}
	for i := 0; float64(i)*step <= a.high+step/2; i++ {
		a.ticks = append(a.ticks, float64(i)*step)
	}
	return a
}

func (a axis) position(v float64) float64 {
	if a.log {
		v = math.Log10(v)
	}
	return (v - a.low) / (a.high - a.low)
}

// label formats a value of an axis briefly, with k, M or G for large values.
func label(v float64) string {
	for _, unit := range []struct {
		size float64
		sign string
	}{{1e9, "G"}, {1e6, "M"}, {1e4, ""}} {
		if v >= unit.size {
			if unit.sign == "" {
				return fmt.Sprintf("%gk", v/1e3)
			}
			return fmt.Sprintf("%g%s", v/unit.size, unit.sign)
		}
	}
	return fmt.Sprintf("%.4g", v)
}
