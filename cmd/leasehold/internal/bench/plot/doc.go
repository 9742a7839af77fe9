// Package plot draws the figures of the benchmark as SVG for documentation: charts side by side, with labelled axes, for a light and a dark
// background. It does not know what the figures mean.
package plot
