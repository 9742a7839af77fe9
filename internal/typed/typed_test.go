package typed

import (
	"fmt"
	"strings"
	"testing"
)

// table checks a reader. An empty result stands for an error.
func table[T any](t *testing.T, read func(string) (T, error), verb string, cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		if got, err := read(text); (err != nil) != (want == "") || err == nil && fmt.Sprintf(verb, got) != want {
			t.Errorf("%q is read as "+verb+", %v; want %q", text, got, err, want)
		}
	}
}

func TestAddresses(t *testing.T) {
	table(t, Address, "%v", map[string]string{
		"198.051.100.010": "198.51.100.10", "::ffff:192.000.2.1/128": "192.0.2.1", " 192.0.2.1/32\u200b": "192.0.2.1", "[2001:DB8::1]": "2001:db8::1",
		"fe80::1%eth0": "fe80::1%eth0", "192.0.2.1/24": "", "192.0.2": "", "192..2.1": "", "192.0.2.256": "", "0003.0001.0200.0001": "", "[::1": "", "": "",
	})
	table(t, AddressOrPrefix, "%v", map[string]string{
		"::ffff:192.0.2.0/120": "192.0.2.0/24", "::ffff:0:0/96": "0.0.0.0/0", "010.0.0.1/08": "10.0.0.1/8", "::1": "::1/128", "::/0": "::/0",
		"::ffff:192.0.2.0/24": "", "192.0.2.0/": "", "fe80::1%eth0": "", "fe80::%eth0/64": "",
	})
}

func TestIDs(t *testing.T) {
	const mac = "02005e005301"
	table(t, MAC, "%x", map[string]string{
		"0200-5e00-5301": mac, "02005E-005301": mac, "2:0:5e:0:53:1": mac, "0200.5e00.5301": mac, "02:00:5e:00:53:1": "", "02::5e": "", "text:abcdef": "", " ": "",
	})
	table(t, ID, "%x", map[string]string{"text:10": "3130", "10": "10", "1:2:0:5e:0:53:1": "01" + mac, "1-2-3": "", "bng-7": "", "text:": "", "0x": ""})
	table(t, RemoteID, "%x", map[string]string{"010:text:a": "0000000a61", "9:61": "0000000961", "9": "", "9:port": ""})
	for text, want := range map[string]string{"4930": "4930 text:4930", "bng-7": "text:bng-7", "text:10": "text:10"} {
		if got := strings.Join(Readings(text), " "); got != want {
			t.Errorf("%q may mean %s, want %s", text, got, want)
		}
	}
}

func TestDecimal(t *testing.T) {
	for text, want := range map[string]string{"010": "10", "-010": "-10", "0_10": "10", "000": "0", "0x10": "0x10", "0.5": "0.5", "_": "_", "": ""} {
		if got := Decimal(text); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}
