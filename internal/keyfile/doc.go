// Package keyfile reads files with certificates, keys and passwords, for nodes, agents and commands. It accepts the common variations in the
// format of such files. It also reloads certificates when their files change.
package keyfile
