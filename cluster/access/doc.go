// Package access authorizes calls on the cluster's ports by the caller's role. rules.go lists each gRPC method and each HTTP
// route with the roles that may call it. A call without a rule is refused.
//
//   - Roles are enforced only if cluster.tls.mode is "required". In the other modes, a caller without the right role is allowed,
//     and a warning is logged.
//   - A call is authorized by the node that receives it. When the node forwards the call to the leader, it adds the caller's name
//     for the audit log. The leader accepts this name only from nodes, and the name grants no rights.
//   - The node also adds the caller's certificate, and the leader refuses the call if that is revoked: only the leader is sure to
//     have every revocation.
//   - Calls that change the cluster, and refused calls, are written to the audit log; see package audit.
package access
