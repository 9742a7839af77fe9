// Package doctor implements `leasehold doctor`. It shows the cluster's findings, and runs checks of the local machine, which also
// work while no node is running.
package doctor
