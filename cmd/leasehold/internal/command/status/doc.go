// Package status implements the commands that show a cluster: `leasehold status`, `sources`, `bindings` and `links`.
package status
