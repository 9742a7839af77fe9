package upstream

import (
	"fmt"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// maxUnread is the maximum number of DUIDs in an unreadableClients.
const maxUnread = 1000

// unreadableClients records the clients whose data could not be read during a resync. Their DUIDs are kept where readable, up to maxUnread.
type unreadableClients struct {
	count      int
	hasUnknown bool            // whether a client's DUID is not stored, because it was unreadable or maxUnread was reached
	clients    map[string]bool // the set of the stored DUIDs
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

// mayBe reports whether the client with this DUID may be one of the unreadable clients. ago is the time since the server reported the end of this client's
// binding. If an unreadable client's DUID is unknown, every client matches until ago reaches longestWait.
func (u *unreadableClients) mayBe(duid []byte, ago time.Duration) bool {
	return u.hasUnknown && ago < longestWait || u.clients[string(duid)]
}

// inDoubt returns an error if an unreadable client may still have bindings that the server reported before. The resync must then remove nothing. An
// unreadable client that has no binding in the table causes no error, unless first is true. first means that this process has not completed a resync yet,
// so the cluster may know clients that the table lacks.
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
