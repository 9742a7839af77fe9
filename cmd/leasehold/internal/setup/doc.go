// Package setup implements the commands that write and check the files of a cluster: `leasehold init`, `tls`, `deploy` and `config`.
package setup
