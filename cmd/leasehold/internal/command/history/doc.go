// Package history implements `leasehold history`: it reads questions from flags or from a file, and prints the answers of package archive.
package history
