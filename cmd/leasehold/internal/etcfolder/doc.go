// Package etcfolder sets the owners and modes of the files in /etc/leasehold, so that a node, an agent and `leasehold routes` on one machine
// each read only their own keys. The configurations say which files are whose, so it works with any layout of the folder.
package etcfolder
