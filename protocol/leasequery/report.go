package leasequery

import "github.com/leasehold/leasehold/fsm/binding"

// report holds the data to send about one client in OPTION_CLIENT_DATA (RFC 5007 4.1.2.2). If the client is divided by relay chain (see parts), each
// part gets its own report.
type report struct {
	duid            []byte
	entries         []binding.Entry
	chosen          []int // indexes of the entries to send, in order
	allEnded        bool  // whether all chosen entries are sent with lifetimes of 0
	lastTransaction binding.Time
	chain           binding.Chain // for the relay data; may be empty
	options         []byte        // the client's options; may be empty
}

// begin makes r an empty report about the current part of a client.
func (r *report) begin(p *parts) {
	r.duid, r.entries = p.client.DUID, p.entries
	r.chosen, r.allEnded = r.chosen[:0], false
}

// add adds r.entries[i] to the entries to send, and updates r.lastTransaction.
func (r *report) add(i int) {
	if at := r.entries[i].LastTransaction; len(r.chosen) == 0 || at > r.lastTransaction {
		r.lastTransaction = at
	}
	r.chosen = append(r.chosen, i)
}

// setChainAndOptions sets the report's relay chain and client options. The chain comes from the entry match, and the options come from the entry
// withOptions. Either entry may be nil.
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

// findNewestLike returns the newest entry that is in the same state as match. If match is an ended binding, it searches the ended bindings that were
// chosen for the report. Otherwise it searches the bindings in force.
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
