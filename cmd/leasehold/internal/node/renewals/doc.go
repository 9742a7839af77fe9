// Package renewals notices lost customers, whatever the cause is. It asks one question: how many of a place's usual clients have no timely
// lease anywhere?
//
//	client.go   when a client is timely, and when it is usual
//	habit.go    after what time clients renew
//	retries.go  clients that get no replies
//	pair.go     clients that renew at the wrong server of a pair
//	moves.go    clients that have moved, or were replaced
//	group.go    the clients at one place
//	tally.go    how many of them are missing
//	stalls.go   when that is a finding, and what it names
//	file.go     what outlasts a restart
//
// It reads no clock and no store: package relays passes it the leases of its census, so it costs ingest nothing.
package renewals
