package upstream

import (
	"google.golang.org/protobuf/proto"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// clientsWithoutLink has the delegated prefixes that were sent without a link: their clients came through no relay, and have no address. A
// subscription to everything does not report a client's link (RFC 7653 has no option for it), but a query by link may find the client later. A
// nil map stores nothing.
type clientsWithoutLink map[bindingKey]*ingestv1.Lease

// note stores the lease if it was sent without a link. Otherwise it removes the older lease with the same key.
func (u clientsWithoutLink) note(p bindingKey, e *entry, l *ingestv1.Lease) {
	if u == nil {
		return
	}
	if e.link == noLink && p.delegated && len(l.GetRelays()) == 0 {
		u[p] = proto.CloneOf(l)
		return
	}
	delete(u, p)
}

// found is called when a query has found the client c. If the query is by link, found sends that link for the client's prefixes that were sent without a
// link. The rest of the answer is ignored, because it may be older than what was sent. The error is a *sinkError.
func (t *changeWriter) found(query int, c *requestor.Client) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	link := t.source.queries[query].link
	if link == noLink || len(t.unplaced) == 0 {
		return nil
	}
	m := t.newMessage(c, answerSource{query: query, link: link})
	for _, d := range c.Prefixes {
		if err := t.assignLink(&m, keyOf(d.Prefix, true)); err != nil {
			return err
		}
	}
	return nil
}

// assignLink sends the binding p again, with the link of the query that m answers.
func (t *changeWriter) assignLink(m *message, p bindingKey) error {
	l, e := t.unplaced[p], t.source.known.entries[p]
	if l == nil || e.client != m.client {
		return nil
	}
	delete(t.unplaced, p)
	e.link = int16(m.link)
	if err := t.put(p, e); err != nil {
		return err
	}
	l.LinkName, l.AgeMs = t.source.config.linkName(e.link), age(t.sink.Now(), m, e.last)
	return t.send(&ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: l}})
}
