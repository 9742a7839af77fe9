// Package etcfolder sets the owners and modes of the files in /etc/leasehold, so that a node, an agent and `leasehold routes` on
// one machine cannot read each other's keys. It finds each program's files in its configuration, so it works with any layout of
// the folder.
package etcfolder
