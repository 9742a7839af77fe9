package jsonlines

import (
	"fmt"
	"strings"
	"testing"
)

func TestFormsOfAnIPv4Lease(t *testing.T) {
	const format = `{"address":%q,"mac":"0200-5e00-5301","client_id":"1:2:0:5e:0:53:1","valid":60}`
	for _, address := range []string{"192.000.002.010", "::ffff:192.0.2.10", "::ffff:c000:20a/128"} {
		l, err := parse(fmt.Appendf(nil, format, address))
		x := l.change.GetUpsert4()
		if got := fmt.Sprintf("%d %x %x", x.GetAddress(), x.GetHardwareAddress(), x.GetClientId()); got != "[192 0 2 10] 02005e005301 0102005e005301" {
			t.Errorf("%s: %s, %v", address, got, err)
		}
	}
	for _, address := range []string{"192.0.2.10/24", "192.0.2.300", "host"} {
		if _, err := parse(fmt.Appendf(nil, format, address)); err == nil || !strings.HasPrefix(err.Error(), "address: ") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
