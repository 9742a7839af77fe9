package jsonlines

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestParseIPv4(t *testing.T) {
	address, mac := []byte{192, 0, 2, 10}, octets(t, "02005e005301")
	for text, want := range map[string]*ingestv1.Lease4{
		`"mac":"0200.5e00.5301"`:    {HardwareAddress: mac},
		`"client_id":"text:router"`: {ClientId: []byte("router")},
		`"mac":"02-00-5E-00-53-01","hardware_type":6,"client_id":"01:02","host_name":"cpe","vendor_class":"docsis3.1","link":"7"`: {
			HardwareAddress: mac, HardwareType: 6, ClientId: []byte{1, 2}, HostName: []byte("cpe"), VendorClass: []byte("docsis3.1"), LinkName: "7"},
		`"mac":"02005e005301","relay_id":"0c","circuit_id":"text:1001","remote_id":"1001"`: {HardwareAddress: mac, RelayAgentInfo: octets(t, "010431303031 02021001 0c010c")},
		`"mac":"02005e005301","relay_agent_info":"0x0201aa0101bb","circuit_id":"bb"`:       {HardwareAddress: mac, RelayAgentInfo: octets(t, "0201aa 0101bb")},
	} {
		want.Address, want.Valid = address, 60
		got, err := parse([]byte(`{"address":"192.0.2.10/32","valid":60,` + text + `}`))
		if diff := cmp.Diff(want, got.change.GetUpsert4(), protocmp.Transform()); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", text, err, diff)
		}
	}
	const lease = `{"address":"192.0.2.10","valid":60,"mac":"02005e005301",`
	for text, field := range map[string]string{
		`{"address":"192.0.2.10","valid":60}`:                          "mac",
		`{"address":"192.0.2.10","mac":"02"}`:                          "valid",
		`{"address":"224.0.0.1","mac":"02","valid":60}`:                "address",
		`{"address":"192.0.2.10","mac":7,"valid":60}`:                  "mac",
		`{"change":"end","address":"192.0.2.10","reason":"lost"}`:      "reason",
		lease + `"hardware_type":256}`:                                 "hardware_type",
		lease + `"circuit_id":"ge-0/0/7"}`:                             "circuit_id",
		lease + `"relay_agent_info":"0201aa","remote_id":"bb"}`:        "remote_id",
		lease + `"host_name":"` + strings.Repeat("x", 256) + `"}`:      "host_name",
		lease + `"relays":[]}`:                                         "relays",
		`{"change":"link","link":"a","pools":["192.0.2.9-192.0.2.1"]}`: "pools[0]",
	} {
		_, err := parse([]byte(text))
		if f, ok := errors.AsType[*fieldError](err); !ok || f.field != field {
			t.Errorf("%s: %v, want an error about %s", text, err, field)
		}
	}
}

func TestOneFamilyInOneInput(t *testing.T) {
	var refused []*LineError
	s := New(Config{Resync: true, Report: func(e *LineError) { refused = append(refused, e) }, Input: strings.NewReader(`
{"address":"192.0.2.10","mac":"02005e005301","valid":60,"age_seconds":30}
{"address":"192.0.2.11","mac":"02005e005302","valid":60}
{"address":"2001:db8::1","duid":"0003","iaid":1,"valid":60}
{"change":"end","address":"192.0.2.11","mac":"02005e005302","reason":"released"}`)})
	defer s.Close()
	sink := leasetest.NewSink(time.Time{})
	errtest.Must(t, s.Run(t.Context(), sink))
	seen := sink.Seen()
	if l := seen.Leases[netip.MustParsePrefix("192.0.2.10/32")]; len(seen.Leases) != 1 || l.V4.GetAgeMs() < 30_000 || l.V4.GetStamp() == 0 || seen.Resyncs != 0 {
		t.Errorf("%+v", seen)
	}
	if len(refused) != 1 || refused[0].Line != 4 || !errors.Is(refused[0], feed.ErrOtherFamily) {
		t.Errorf("refused: %v", refused)
	}
}
