package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeysOfIPv4(t *testing.T) {
	const on = "leasequery: {listen_ipv4: '0.0.0.0:67'}\n"
	stanza := func(prefix, more string) string {
		return fmt.Sprintf("requestors: [{prefixes: [%q], %s}]\n", prefix, more)
	}
	for text, want := range map[string]string{
		on + stanza("192.0.2.0/24", "query_types: [mac, all], sensitive_options_ipv4: [82]"): "",
		on + stanza("192.0.2.0/24", "restricted: {links: [10.0.0.0/8]}"):                     "",
		on + stanza("192.0.2.0/24", "restricted: {relay_ids: ['0a']}"):                       "",
		on + stanza("2001:db8::/32", "restricted: {}"):                                       "",
		stanza("192.0.2.0/24", "restricted: {}"):                                             "", // it asks for IPv6 leases, over TCP
		on + stanza("192.0.2.0/24", "restricted: {}"):                                        "can match no IPv4 lease",
		on + stanza("192.0.2.0/24", "restricted: {addresses: [192.0.2.1], links: ['::/0']}"): "can match no IPv4 lease",
		stanza("192.0.2.0/24", "sensitive_options_ipv4: [255]"):                              "requestors[0].sensitive_options_ipv4[0]",
		"sensitive_options_ipv4: [0]\n":                                                      "sensitive_options_ipv4[0]",
		"leasequery: {listen_ipv4: '[::]:67'}\n":                                             "not an IPv4 address",
		"leasequery: {listen_ipv4: '224.0.0.1:67'}\n":                                        "not an IPv4 address",
		"leasequery: {listen_ipv4: '192.0.2.67'}\n":                                          "ADDRESS:PORT",
		"leasequery: {server_id_ipv4: '192.0.2.67'}\n":                                       "",
		"leasequery: {server_id_ipv4: ''}\n":                                                 "",
		"leasequery: {server_id_ipv4: '0.0.0.0'}\n":                                          "not an IPv4 address",
		"leasequery: {server_id_ipv4: '2001:db8::1'}\n":                                      "not an IPv4 address",
		"leasequery: {server_id_ipv4: '192.0.2.67:67'}\n":                                    "server_id_ipv4",
	} {
		if _, _, err := Parse("node.yaml", []byte(minimal+text), nil); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}
