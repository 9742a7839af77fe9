// Package record parses a lease in Kea's formats, a row of the lease file or the JSON of a command, and converts it to the message for the
// cluster. It opens no file: packages leasefile and pages fetch the data.
package record
