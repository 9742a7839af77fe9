package kea_test

import (
	"net"
	"testing"

	"github.com/leasehold/leasehold/feed/kea"
)

func TestConfigurationsThatCannotWork(t *testing.T) {
	for name, c := range map[string]kea.ServerConfig{"nothing": {}, "a file of Kea's configuration alone": {KeaConfig: "x"}, "a password without a user": {Leases: "x", PushPassword: "y"},
		"answers without anything to fall back on": {Push: &net.TCPListener{}, PushEarly: true}} {
		if _, err := kea.NewServer(c); err == nil {
			t.Errorf("%s is taken", name)
		}
	}
}
