package config

import (
	"strings"
	"testing"
)

// TestAddressInBracketsWithoutQuotes: to YAML it begins a list. A shell takes its quotes away, a file needs them.
func TestAddressInBracketsWithoutQuotes(t *testing.T) {
	c, _, err := Parse("x", nil, []string{"name=a", "data_dir=/x", "grpc.listen=[::1]:5470", `http.listen="[::1]:5473"`, "cluster.join=[]"})
	if c.GRPC.Listen != "[::1]:5470" || c.HTTP.Listen != "[::1]:5473" {
		t.Errorf("%q and %q: %v", c.GRPC.Listen, c.HTTP.Listen, err)
	}
	for _, text := range []string{"leasequery: {listen: [::1]:547}\n", "leasequery:\n  listen: [2001:db8::1]:547\n", "cluster:\n  join:\n    - [fe80::1%eth0]:5472\n"} {
		if _, _, err := Parse("x", []byte(text), nil); err == nil || !strings.Contains(err.Error(), "an address in brackets needs quotes") {
			t.Errorf("%q: %v", text, err)
		}
	}
	if _, _, err := Parse("x", []byte("leasequery: {listen: '[::1]:547'\n"), nil); err == nil || strings.Contains(err.Error(), "brackets") {
		t.Errorf("another mistake: %v", err)
	}
}
