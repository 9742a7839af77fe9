// Package clustertime keeps the time by which leases end. cluster/DESIGN.md, Time, has the rules.
//
//   - A Clock shows cluster time on any node: that of the newest entry, and what has passed since.
//   - A Keeper carries cluster time through an outage, on the node's monotonic clock.
//   - A TermClock stamps the entries of one leader's term.
package clustertime
