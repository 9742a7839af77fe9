// Package localcluster runs a whole cluster on one machine. Each node is a process that listens on loopback, and has its own data folder,
// configuration file and log. The commands dev and demo, the benchmark, and tests with real processes use this package.
//
// The package kills only processes that it started, by their pid. When the cluster is stopped, none of these processes remains.
package localcluster
