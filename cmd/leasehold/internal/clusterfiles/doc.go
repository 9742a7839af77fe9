// Package clusterfiles writes the files of `leasehold init`: for each machine of a cluster a folder with its configuration and
// certificates, for each operator the file that tells the commands which cluster to ask, and for each reader a job of Prometheus.
//
// The files are complete, and work without changes. A second run can add machines, or finish what the first one could not. A configuration is
// copied to its machine once, and belongs to the machine from then on: later runs ask people to copy only certificates and keys.
package clusterfiles
