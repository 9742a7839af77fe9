// Package forward finds the leader and forwards to it the calls that only the leader can carry out.
//
// A call is forwarded at most once: the node that receives a forwarded call carries it out or refuses it.
package forward
