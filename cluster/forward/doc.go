// Package forward forwards calls to the leader. Some calls can be carried out only by the leader, so any other node finds the
// leader and forwards them.
//
// A call is forwarded at most once: a node that receives a forwarded call either executes the call or refuses it.
package forward
