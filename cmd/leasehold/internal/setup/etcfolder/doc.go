// Package etcfolder sets the owners and modes of the files in /etc/leasehold, so that a node, an agent and `leasehold routes` on one machine
// cannot read each other's keys. The paths of a program's files are read from that program's configuration, so the folder may have any layout.
package etcfolder
