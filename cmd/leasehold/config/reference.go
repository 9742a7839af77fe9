package config

import _ "embed"

//go:embed reference.yaml
var reference []byte

//go:embed feederreference.yaml
var feederReference []byte

//go:embed routesreference.yaml
var routesReference []byte

// RoutesReference is the commented reference configuration of `leasehold routes`.
func RoutesReference() []byte { return append([]byte(nil), routesReference...) }

// FeederReference is the commented reference configuration of an agent.
func FeederReference() []byte { return append([]byte(nil), feederReference...) }

// Reference is the commented reference configuration: every key with its default.
func Reference() []byte { return append([]byte(nil), reference...) }
