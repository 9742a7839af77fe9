// Package config reads the YAML configuration files: of a node (Config), of an agent (Feeder), of `leasehold routes` (Routes), of a user's
// commands (Client), and the cluster's policy (Policy).
//
// Files are read strictly. An unknown key, a value of the wrong type and a value out of range are errors. All errors are reported together,
// each with its line, and no part of a file with an error is used. Every key has a safe default. The commented reference files in this
// folder list all keys, and a test compares them with the code.
//
// # Adding a key
//
// A key is a struct field. The field's tags declare the checks that do not depend on other keys; a test fails if a tag is missing.
//
//	range:"1,32"      the lowest and the highest value of a number or a duration; without the second there is no upper limit
//	range:">0,5m"     the value must be above 0
//	range:"0|1s,1h"   0 is also allowed
//	zero:"no limit"   the meaning of 0, for the error message
//	want:"…"          replaces the description of the range in the error message
//	empty:"allows …"  what an empty value does, where it lifts a restriction; writing one is an error
//	null:"write …"    the cure for a key without a value, where only that is an error
//	file:"read"       the value is a path, relative to the folder of the configuration file; fileKind lists the kinds
//	reload:"now"      when a node applies a changed value: now (at a reload), start (at a restart) or founding (only in a new cluster)
//
// The reload tag of a section applies to all its keys. With the option ",whole", Config.Changes reports the section as one key.
package config
