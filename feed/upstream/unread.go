package upstream

import (
	"fmt"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// maxUnread is the maximum number of DUIDs in an unreadableClients.
const maxUnread = 1000

// unreadableClients has the clients of a resync of which at most the DUID could be read.
type unreadableClients struct {
	count      int
	hasUnknown bool            // whether the DUID of one of these clients is unknown
	clients    map[string]bool // the others, by DUID
}

// add records a client that could not be read. duid may be empty.
func (u *unreadableClients) add(duid []byte) {
	if noDUID(duid) || u.clients[string(duid)] {
		return
	}
	u.count++
	if len(duid) == 0 || len(u.clients) == maxUnread {
		u.hasUnknown = true
		return
	}
	if u.clients == nil {
		u.clients = map[string]bool{}
	}
	u.clients[string(duid)] = true
}

// mayBe reports whether the client with this DUID may be one that could not be read. ago is the time since the server reported the end of its
// binding.
func (u *unreadableClients) mayBe(duid []byte, ago time.Duration) bool {
	return u.hasUnknown && ago < longestWait || u.clients[string(duid)]
}

// inDoubt returns an error if unreadable clients may still have bindings that the server reported before. A client that was never known
// affects only itself. first means that this process has not completed a resync yet: the cluster may then know clients that this process does
// not.
func (u *unreadableClients) inDoubt(known *table, first bool) error {
	if !u.hasUnknown && (len(u.clients) == 0 || !first && !known.hasAny(u.clients)) {
		return nil
	}
	return fmt.Errorf("%s in the server's answers cannot be read, and may still have leases; nothing is removed", binding.FormatCount(u.count, "client", "clients"))
}

// hasAny reports whether the table has a binding of any of the clients.
func (t *table) hasAny(duids map[string]bool) bool {
	clients := map[uint64]bool{}
	for id := range duids {
		clients[t.client([]byte(id))] = true
	}
	for _, e := range t.entries {
		if clients[e.client] {
			return true
		}
	}
	return false
}
