// Package bench implements `leasehold bench`. The benchmark measures a cluster on this machine in several parts, such as bulk answers, latency,
// memory, ingest and restart. It parses the answers with its own parser. Each result comes with a reference measurement from the same run on
// the same machine. Machines differ, and other programs disturb the measurements, so only the ratio of result to reference can be compared
// between runs. The package also writes the results into the tables of a Markdown page, and draws the charts.
package bench
