// Package record parses a Kea lease, and converts the lease to the message for the cluster. It reads a line of the lease file, or the JSON
// of a command. The package opens no file: packages leasefile and pages fetch the data.
package record
