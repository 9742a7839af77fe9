package keaconfig

import (
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestLongestLease(t *testing.T) {
	for source, want := range map[string]uint32{
		`{"Dhcp4": {"subnet4": [{"valid-lifetime": 20}]}}`:                                              7200,
		`{"Dhcp4": {"valid-lifetime": 20, "subnet4": [{"valid-lifetime": 3600}]}}`:                      3600,
		`{"Dhcp6": {"valid-lifetime": 20, "client-classes": [{"max-valid-lifetime": 90}]}}`:             90,
		`{"Dhcp6": {"valid-lifetime": 20, "shared-networks": [{"valid-lifetime": 4294967295}]}}`:        20,
		`{"Dhcp4": {"valid-lifetime": 90}, "Dhcp6": {"valid-lifetime": 20 /* "valid-lifetime": 99 */}}`: 20,
	} {
		text, err := Flatten("kea.conf", []byte(source))
		errtest.Must(t, err)
		if got := LongestLease(text); got != want {
			t.Errorf("%s: %d, want %d", source, got, want)
		}
	}
}
