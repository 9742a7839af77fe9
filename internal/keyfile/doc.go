// Package keyfile reads the files of certificates and keys that a node uses, with the reader that agents use too (package text), and
// replaces what it has read when the files change.
package keyfile
