// Package push is the input that receives the lease updates of Kea's HA hook ("pushes"), as a backup peer of Kea. It owns the HTTP server, the
// queue of pushes that the cluster has not acknowledged, and the circuit breaker. Its role is input.Pusher.
//
// # What it needs
//
// A listener, and an entry with the role "backup" under "peers" of Kea's HA hook.
//
// # What it sees
//
// Each lease that Kea gives to a client, and each release and decline, within a millisecond.
//
// # What it misses
//
// Expiries, changes by operators, and all that Kea sends while the agent is not listening. Kea does not repeat a push.
//
// # What it proves
//
// After pushes have come without a gap for the longest lifetime, the cluster has every lease that Kea has given to a client.
package push
