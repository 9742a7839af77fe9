package config

import "go.yaml.in/yaml/v4"

// RelayDataMode selects when a node sends OPTION_LQ_RELAY_DATA.
type RelayDataMode string

// The relay data modes.
const (
	OnRequest RelayDataMode = "on-request" // only if the query requests it in its Option Request option
	Always    RelayDataMode = "always"
)

// RelayDataPlace selects the position of OPTION_LQ_RELAY_DATA in a LEASEQUERY-REPLY over UDP.
type RelayDataPlace string

// The places of relay data.
const (
	InClientData RelayDataPlace = "client-data" // inside OPTION_CLIENT_DATA
	InMessage    RelayDataPlace = "message"     // in the message, next to OPTION_CLIENT_DATA
)

// RelayData configures when and where relay data is sent. In YAML it is written either as the mode alone, or as a mapping with mode and place.
// In a Requestor, an empty field means that the top-level relay_data setting applies.
type RelayData struct {
	Mode  RelayDataMode  `yaml:"mode" json:"mode,omitempty"`
	Place RelayDataPlace `yaml:"place" json:"place,omitempty"`
}

// UnmarshalYAML accepts both forms of the setting: `always` and `{mode: always, place: message}`.
func (r *RelayData) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		return n.Load(&r.Mode)
	}
	type plain RelayData
	return n.Load((*plain)(r), yaml.WithKnownFields())
}

// checkRelayData checks a relay_data setting. The argument stanza allows empty fields, as in a requestor stanza.
func (c *checker) checkRelayData(key string, r RelayData, stanza bool) {
	mode, place := key+".mode", key+".place"
	if _, mapping := c.lines[mode]; !mapping {
		mode = key
	}
	if r.Mode != OnRequest && r.Mode != Always && (r.Mode != "" || !stanza) {
		c.errorf(mode, "%q, want %s or %s", r.Mode, OnRequest, Always)
	}
	if r.Place != InClientData && r.Place != InMessage && (r.Place != "" || !stanza) {
		c.errorf(place, "%q, want %s or %s", r.Place, InClientData, InMessage)
	}
}
