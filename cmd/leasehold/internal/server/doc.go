// Package server implements `leasehold server`: it makes a node of the cluster from its configuration, and runs, reloads and stops it.
package server
