// Package pages is the input that reads Kea's leases from its command API: all of them with lease6-get-page or lease4-get-page, and single ones on
// request. It owns the schedule and the pace of its lists, and the check that Kea has lost no leases. Its roles are input.Lister and input.Asker.
//
// # What it needs
//
// Kea's command API with the hook lease_cmds, from any machine and with any database.
//
// # What it sees
//
// The leases that Kea has when a page is read.
//
// # What it misses
//
// Every change after a page was read, until the next list. It also shows no history: a missing lease may have ended, or may be lost.
//
// # What it proves
//
// A complete list has every lease that Kea gave before the list began. Asker.CheckKeys proves the keys of one query.
package pages
