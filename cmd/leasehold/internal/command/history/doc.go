// Package history implements the command `leasehold history`: it reads questions as reports write them, and prints the answers of package
// archive.
package history
