// Package doctor is the command `leasehold doctor`: the findings of the cluster, and the checks that only one machine can make, also when
// nothing runs.
package doctor
