// Package adminv1 is the gRPC API that operators use to administer and monitor a cluster, through any node. The package is generated from
// the .proto files in this folder; see these files for the documentation.
package adminv1
