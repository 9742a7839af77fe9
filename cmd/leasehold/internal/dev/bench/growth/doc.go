// Package growth uses the benchmark's results to estimate how much hardware is needed for a given number of customers. It measures nothing
// itself.
package growth
