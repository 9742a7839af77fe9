package keaconfig

import (
	"strings"
	"testing"
)

func TestFindNoRelayData(t *testing.T) {
	short := strings.NewReplacer("ON", `"store-extended-info": true`, "OFF", `"store-extended-info": false`, "A", `"subnet": "a"`, "B", `"subnet": "b"`)
	for text, want := range map[string]string{
		`ON, "subnet6": [{A}]`:                                                   "",
		`OFF, "subnet6": [{A, ON}]`:                                              "",
		`"subnet6": [{A, OFF}, {B}], ON`:                                         "for subnet a:",
		`"subnet6": [{A, ON}, {B}]`:                                              "for subnet b:",
		`ON, "shared-networks": [{"name": "n", OFF}]`:                            "",
		`ON, "shared-networks": [{"name": "n", OFF, "subnet6": [{A}, {B}]}]`:     `for shared network "n":`,
		`ON, "shared-networks": [{"name": "n", OFF, "subnet6": [{A, ON}, {B}]}]`: "for subnet b:",
		`"user-context": {ON}, "subnet6": [{A}, {A}, {B}, {B}, {B}]`:             "for subnet a, subnet a, subnet b, and 2 more:",
	} {
		for _, family := range []string{"6", "4"} {
			got := FindNoRelayData(Plain(Asked, []byte(strings.ReplaceAll(`{"Dhcp6": {`+short.Replace(text)+`}}`, "6", family))))
			if (got == "") != (want == "") || !strings.Contains(got, want) || got != "" && !strings.Contains(got, "Dhcp"+family) {
				t.Errorf("DHCPv%s, %s: %q, want %q", family, text, got, want)
			}
		}
	}
}
