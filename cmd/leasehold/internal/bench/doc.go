// Package bench is the benchmark of `leasehold bench`. It measures a cluster on this machine in several parts, such as bulk answers,
// latency, memory, ingest and restart, and reads answers with code of its own. Each figure has a reference from the same run on the same
// machine. Machines differ, and other programs disturb them, so only the ratio of the two can be compared with other runs. The
// package also fills the tables of docs/performance.md with the figures, and draws them.
package bench
