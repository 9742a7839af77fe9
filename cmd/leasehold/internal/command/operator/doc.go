// Package operator implements the commands that change a cluster's membership or leader, back up its data, and recover it: `leasehold members`,
// `join`, `leave`, `remove`, `transfer-leadership`, `snapshot` and `recover`.
package operator
