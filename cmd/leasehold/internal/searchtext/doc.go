// Package searchtext reads the text by which people search for a DHCP client, and returns all that it may mean. It does no I/O.
package searchtext
