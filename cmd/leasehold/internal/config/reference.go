package config

import _ "embed"

//go:embed reference.yaml
var reference []byte

//go:embed feederreference.yaml
var feederReference []byte

//go:embed routesreference.yaml
var routesReference []byte

// RoutesReference returns the commented reference configuration of `leasehold routes`.
func RoutesReference() []byte { return append([]byte(nil), routesReference...) }

// FeederReference returns the commented reference configuration of an agent.
func FeederReference() []byte { return append([]byte(nil), feederReference...) }

// Reference returns the commented reference configuration of a node, which has every key with its default.
func Reference() []byte { return append([]byte(nil), reference...) }
