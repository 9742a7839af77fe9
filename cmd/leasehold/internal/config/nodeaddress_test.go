package config

import "testing"

func TestNodeAddress(t *testing.T) {
	for given, want := range map[string]string{
		"192.0.2.1":          "192.0.2.1:5470",
		"192.0.2.1:7000":     "192.0.2.1:7000",
		" 192.0.2.1":         "192.0.2.1:5470", // behind a comma
		"2001:db8::1":        "[2001:db8::1]:5470",
		"[2001:db8::1]":      "[2001:db8::1]:5470",
		"[2001:db8::1]:7000": "[2001:db8::1]:7000",
		"2001:db8::1:5470":   "[2001:db8::1:5470]:5470", // an address, whatever was meant
		"fe80::1%eth0":       "[fe80::1%eth0]:5470",
		"node1":              "node1:5470",
		"node1.example.net":  "node1.example.net:5470",
		"node1:7000":         "node1:7000",
		"":                   "",
		":5470":              "",
		"node1:":             "",
		"node1:0":            "",
		"node1:70000":        "",
		"node1:many":         "",
		"a b":                "",
		"[node1":             "",
		"[2001:db8::1":       "",
		"http://node1":       "",
		"http://node1:5470":  "",
	} {
		got, err := NodeAddress(given)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q is %q, %v; want %q", given, got, err, want)
		}
	}
}
