// Package operator implements the commands that change, save and rescue a cluster: `leasehold members`, `join`, `leave`, `remove`,
// `transfer-leadership`, `snapshot` and `recover`.
package operator
