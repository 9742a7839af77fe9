// Package adminv1 is the gRPC API that operators use to administer and monitor a cluster, through any node. It is generated from the .proto
// files in this folder, which document it.
package adminv1
