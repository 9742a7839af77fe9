// Package keyfile reads the files of certificates, keys and passwords, as people save them: for nodes, agents and commands alike. It also
// replaces the certificates that it has read when their files change.
package keyfile
