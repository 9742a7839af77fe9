// Package dev implements `leasehold dev`, which runs a cluster on this machine, and `leasehold demo`, which also feeds it, asks it, kills a
// node and asks again.
package dev
