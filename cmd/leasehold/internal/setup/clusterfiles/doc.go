// Package clusterfiles writes the files of `leasehold init`. Each machine gets a folder with its configuration and certificates. Each operator
// gets a client configuration with the cluster's addresses. Each reader (a user with read-only access) gets a Prometheus scrape job.
//
// The files are complete, and work without changes. A second run can add machines, or finish an incomplete first run. A
// configuration is copied to its machine once, and is maintained there afterwards: later runs ask the operator to copy only
// certificates and keys.
package clusterfiles
