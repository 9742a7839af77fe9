// Package diskspace measures the free space in a node's data directory, and how much of it a snapshot needs.
package diskspace
