// Package localcluster runs a whole cluster on one machine. Each node is a process, on loopback, with its own data folder, configuration file and
// log. The commands dev and demo, the benchmark, and tests with real processes use it.
//
// It ends only processes that it started, by their pid, and leaves none behind when it is stopped.
package localcluster
