//go:build !linux

package dnsmasq

// writeWatch reports nothing: only Linux tells that a file was closed.
type writeWatch struct{}

func watchWrites(string) (*writeWatch, error) { return nil, nil }

func (*writeWatch) tell(*writers) {}
func (*writeWatch) close()        {}
