// Package doctor implements `leasehold doctor`. The command shows the problems that the cluster has detected, and checks the local machine. The
// local checks also work while no node is running.
package doctor
