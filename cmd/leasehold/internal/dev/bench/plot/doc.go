// Package plot draws the benchmark's results as SVG for the documentation: charts side by side, with labelled axes, for a light
// and a dark background. It does not interpret the numbers.
package plot
