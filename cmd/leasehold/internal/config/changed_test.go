package config

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestChanges(t *testing.T) {
	load := func(text string) *Config {
		t.Helper()
		c, _, err := Parse("node.yaml", []byte("name: a\ndata_dir: /d\n"+text), nil)
		errtest.Must(t, err)
		return &c
	}
	before := load("requestors: [{name: r, prefixes: [\"::1/128\"]}]")
	for text, want := range map[string]string{
		"requestors: [{name: r, prefixes: [\"::1/128\"]}]":                                      "[]",
		"requestors: [{name: r, prefixes: [\"::1/128\"], relayed: allow}]":                      "[{requestors 0}]",
		"cluster: {name: other}\nrequestors: []":                                                "[{cluster.name 1} {requestors 0}]",
		"bulk: {rate: 3}\nhttp: {listen: \"127.0.0.1:1\"}\nrequestors: []":                      "[{http.listen 1} {bulk.rate 0} {requestors 0}]",
		"udp: {rate: 3, sockets: 1}\nlog: {level: debug, format: json}\nactive: {catch_up: 5s}": "[{active.catch_up 2} {udp.rate 0} {udp.sockets 1} {requestors 0} {log.level 0} {log.format 1}]",
		"relay_data: always\nserver_duid: \"000102\"":                                           "[{requestors 0} {relay_data 0} {server_duid 2}]",
	} {
		if got := fmt.Sprint(load(text).Changes(before)); got != want {
			t.Errorf("%s\nchanged %s\nwant    %s", text, got, want)
		}
	}
}
