// Package growth estimates the hardware that a given number of customers needs, from the benchmark's results. It measures nothing
// itself.
package growth
