// Package leasefile follows the lease file of a running Kea through every rotation and cleanup, and reports the lines that are appended. When
// one of the files is missing, the package reads all files again (a resync), and reports whether Kea may have lost leases meanwhile. Package
// record reads the rows.
package leasefile
