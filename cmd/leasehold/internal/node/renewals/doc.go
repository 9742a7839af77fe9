// Package renewals notices that clients have stopped renewing their leases, whatever the cause is. It is shown all leases from time to time,
// learns when the clients at each place renew, and compares the renewals that were due with those that came.
//
// It reads no clock and no store: package relays passes it the leases of its census, so it costs ingest nothing.
package renewals
