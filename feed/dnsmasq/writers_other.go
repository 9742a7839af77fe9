//go:build !linux

package dnsmasq

// writers knows nothing: only Linux reports that a file was closed.
type writers struct{}

func watchWriters(string) *writers { return nil }

func (*writers) look()        {}
func (*writers) copied() bool { return false }
func (*writers) close()       {}
