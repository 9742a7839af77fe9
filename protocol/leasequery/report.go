package leasequery

import "github.com/leasehold/leasehold/fsm/binding"

// report is what is sent about one client, or about its bindings with one relay chain. It is the content of OPTION_CLIENT_DATA (RFC 5007 4.1.2.2).
type report struct {
	duid            []byte
	entries         []binding.Entry
	chosen          []int // indexes of the entries to send, in order
	allEnded        bool  // whether all chosen entries are sent with lifetimes of 0
	lastTransaction binding.Time
	chain           binding.Chain // for the relay data; may be empty
	options         []byte        // of the client; may be empty
}

// begin makes r an empty report about the current part of a client.
func (r *report) begin(p *parts) {
	r.duid, r.entries = p.client.DUID, p.entries
	r.chosen, r.allEnded = r.chosen[:0], false
}

// add chooses the entry with the index i.
func (r *report) add(i int) {
	if at := r.entries[i].LastTransaction; len(r.chosen) == 0 || at > r.lastTransaction {
		r.lastTransaction = at
	}
	r.chosen = append(r.chosen, i)
}

// setChainAndOptions takes the relay chain from the entry match, and the client's options from the entry withOptions. Either may be nil.
func (r *report) setChainAndOptions(f *filter, match, withOptions *binding.Entry) {
	r.chain, r.options = nil, nil
	if withOptions != nil {
		r.options = withOptions.Options
	}
	if match == nil {
		return
	}
	// Only one binding matches an address, and its source may have sent the relay chain with another.
	if len(match.Chain) == 0 && f.sought.By == binding.ByAddress {
		match = r.findNewestLike(f, match)
	}
	r.chain = match.Chain
}

// findNewestLike returns the newest chosen end if match is an end, and otherwise the newest binding in force.
func (r *report) findNewestLike(f *filter, match *binding.Entry) *binding.Entry {
	if isEnd(match) {
		for _, i := range r.chosen {
			if e := &r.entries[i]; isEnd(e) {
				match = pickNewer(match, e)
			}
		}
		return match
	}
	for i := range r.entries {
		if e := &r.entries[i]; f.isInForce(e) {
			match = pickNewer(match, e)
		}
	}
	return match
}
