package config

import (
	"reflect"
	"slices"
	"strings"
)

// Effect says when a changed key counts.
type Effect uint8

// The effects of a change.
const (
	AtOnce     Effect = iota // as soon as a running node reads its configuration again
	AtStart                  // at the node's next start
	AtFounding               // when a cluster is founded: not for one that there is
)

// Change is a key whose value is another one.
type Change struct {
	Key    string // dotted, as in the reference
	Effect Effect
}

// counted are the keys, with what is below them, that count otherwise than from the next start on.
var counted = map[string]Effect{
	"requestors": AtOnce, "relay_data": AtOnce, "sensitive_options": AtOnce, "sensitive_options_ipv4": AtOnce, "bulk": AtOnce, "log.level": AtOnce,
	"active.sensitive_options": AtOnce, "active.max_subscriptions": AtOnce, "active.max_subscriptions_per_requestor": AtOnce,
	"active.idle_interval": AtOnce, "active.data_timeout": AtOnce,
	"udp.rate": AtOnce, "udp.burst": AtOnce, "udp.max_hops": AtOnce, "udp.hold": AtOnce,
	"cluster.tls.mode": AtOnce, "gossip.keys": AtOnce, "access": AtOnce, "findings": AtOnce,
	"server_duid": AtFounding, "cluster.first_policy": AtFounding, "cluster.bootstrap_expect": AtFounding, "active.catch_up": AtFounding,
}

// Changes are the keys that differ from another configuration, in the order of Config's fields.
func (c *Config) Changes(from *Config) []Change {
	var out []Change
	differ("", reflect.ValueOf(from).Elem(), reflect.ValueOf(c).Elem(), func(key string) {
		out = append(out, Change{key, effectOf(key)})
	})
	return out
}

func effectOf(key string) Effect {
	section, _, _ := strings.Cut(key, ".")
	for _, k := range []string{key, section} {
		if e, ok := counted[k]; ok {
			return e
		}
	}
	return AtStart
}

// sections are the fields that are written as mappings of keys which can change one by one.
var sections = []reflect.Type{
	reflect.TypeFor[Cluster](), reflect.TypeFor[Raft](), reflect.TypeFor[Endpoint](), reflect.TypeFor[Gossip](), reflect.TypeFor[ClusterTLS](), reflect.TypeFor[Audit](), reflect.TypeFor[HTTP](), reflect.TypeFor[Leasequery](),
	reflect.TypeFor[Bulk](), reflect.TypeFor[Read](), reflect.TypeFor[Drain](), reflect.TypeFor[Active](), reflect.TypeFor[UDP](),
	reflect.TypeFor[TLS](), reflect.TypeFor[Log](), reflect.TypeFor[Config](),
}

// differ calls f for each key of the configuration below path whose values differ.
func differ(path string, a, b reflect.Value, f func(key string)) {
	if !slices.Contains(sections, a.Type()) {
		if !reflect.DeepEqual(a.Interface(), b.Interface()) {
			f(path)
		}
		return
	}
	for i := range a.NumField() {
		key := a.Type().Field(i).Tag.Get("yaml")
		if path != "" {
			key = path + "." + key
		}
		differ(key, a.Field(i), b.Field(i), f)
	}
}
