package config

import (
	"cmp"
	"reflect"
	"strings"
)

// Effect is the moment at which a changed value takes effect.
type Effect uint8

// The moments at which a change takes effect.
const (
	AtOnce     Effect = iota // when the running node reloads its configuration
	AtStart                  // when the node restarts
	AtFounding               // only when a new cluster is created; an existing cluster ignores the change
)

// Change is a key whose value differs between two configurations.
type Change struct {
	Key    string // the dotted path, such as bulk.rate
	Effect Effect
}

// Changes compares c with the configuration in the argument from. It returns the keys whose values differ, in the order of Config's fields.
func (c *Config) Changes(from *Config) []Change {
	return differences("", "", reflect.ValueOf(from).Elem(), reflect.ValueOf(c).Elem())
}

// differences compares the values a and b of a configuration key, and returns the keys that differ, including nested keys. The argument reload
// is the value of the key's reload tag, which may be inherited from its section.
func differences(key, reload string, a, b reflect.Value) (out []Change) {
	when, whole := strings.CutSuffix(reload, ",whole")
	if whole || !hasKeys(a.Type()) {
		if reflect.DeepEqual(a.Interface(), b.Interface()) {
			return nil
		}
		return []Change{{key, effectOf(when)}}
	}
	for field, value := range a.Fields() {
		below := joinKey(key, field.Tag.Get("yaml"))
		out = append(out, differences(below, cmp.Or(field.Tag.Get("reload"), reload), value, b.FieldByIndex(field.Index))...)
	}
	return out
}

// effectOf converts the value of a field's reload tag to an Effect.
func effectOf(when string) Effect {
	switch when {
	case "now":
		return AtOnce
	case "founding":
		return AtFounding
	}
	return AtStart
}
