// Package jsonlines is a feed.Source for scripts: it reads changes as JSON, one object per line, and sends them to the cluster.
//
//	{"address":"2001:db8::1","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"preferred":3600,"valid":7200}
//	{"prefix":"2001:db8:8000::/56","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200,"last_transaction":1764072000}
//	{"change":"end","address":"2001:db8::1","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"reason":"released"}
//	{"change":"link","link":"vlan7","prefixes":["2001:db8::/64"],"relays":["2001:db8::ff"]}
//	{"change":"remove-link","link":"vlan7"}
//	{"address":"192.0.2.10","mac":"02:00:5e:00:53:01","valid":3600,"circuit_id":"text:ge-0/0/7"}
//	{"change":"link","link":"vlan7","prefixes":["192.0.2.0/24"],"pools":["192.0.2.10-192.0.2.99"]}
//	{"change":"begin","links":true}
//	{"change":"complete"}
//
// One input is either IPv6 or IPv4: the first lease or link sets the family, and a line of the other family is refused.
//
// docs/ingest.md has every JSON field. A line that cannot be used is counted, and reported with its line number and the name of the
// invalid field; the other lines are still used. But if a line between "begin" and "complete" was refused, the resync is not completed.
// Otherwise the cluster would remove the lease that the refused line describes.
package jsonlines
