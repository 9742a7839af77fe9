// Package growth calculates from the measured costs of a cluster what machines a number of customers needs. It measures nothing itself.
package growth
