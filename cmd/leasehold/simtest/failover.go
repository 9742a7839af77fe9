package simtest

import (
	"net/netip"
	"slices"
	"time"
)

// This file is the failover protocol of ISC dhcpd 4.4, as its lease files show it.

// block is what dhcpd keeps for an address beside its lease. The times are seconds since 1970; 0: the file has none.
type block struct {
	tstp    int64 // the latest end of which this server has told its partner
	tsfp    int64 // the latest end of which the partner knows
	atsfp   int64 // the same, but missing until the partner has acknowledged this server's last change
	cltt    int64 // when a client last talked to this server
	circuit int   // the port of that client. The protocol carries no option 82, so a copy keeps the old one

	last record // the lease that has ended last. A new file still has it
}

// mclt is by how many seconds a lease may outlast what the partner knows of it.
func (p *pair) mclt() int64 { return p.lifetime() / 2 }

func (s *server) longestGrant(address netip.Addr) int64 {
	agreed := max(s.blocks[address].tsfp-s.computer.now().Unix(), 0)
	return min(s.pair.lifetime(), agreed+s.pair.mclt())
}

// freeBlock is called when the lease r has ended.
func (s *server) freeBlock(r record) {
	if b, ok := s.blocks[r.lease.address]; ok {
		b.circuit, b.last = 0, r
		s.blocks[r.lease.address] = b
	}
}

// potentialEnd returns the tstp of a transaction.
func (p *pair) potentialEnd(r record) int64 {
	if r.ended != 0 {
		return r.ended
	}
	return r.stamp + p.lifetime() + r.valid/2
}

// noteOwnTransaction prepares the block for a client's transaction, and queues the update for the partner.
func (s *server) noteOwnTransaction(r record) {
	address := r.lease.address
	b := s.blocks[address]
	if b.tstp, b.atsfp = s.pair.potentialEnd(r), 0; r.ended == 0 {
		b.cltt, b.circuit = r.stamp, r.port
	}
	if s.pair.isSingle() {
		s.blocks[address] = block{cltt: b.cltt, circuit: b.circuit}
		return
	}
	s.blocks[address] = b
	s.unsent = append(slices.DeleteFunc(s.unsent, func(old record) bool { return old.lease.address == address }), r)
}

// sendUpdates tells the partner what this server has done. If both have changed an address meanwhile, the later change wins.
func (s *server) sendUpdates() {
	other := s.partner()
	for _, r := range s.unsent {
		address := r.lease.address
		if i := slices.IndexFunc(other.unsent, func(o record) bool { return o.lease.address == address }); i >= 0 {
			if o := other.unsent[i]; max(o.stamp, o.ended) > max(r.stamp, r.ended) {
				continue
			}
			other.unsent = slices.Delete(other.unsent, i, i+1)
		}
		hasExpired := r.ended == 0 && (s.hasRunOut(r) || s.records[address].lease == nil) // also by a clock that is right again
		if has := other.records[address].lease; hasExpired || (r.ended != 0 && has != nil && has.client > r.lease.client) {
			continue
		}
		other.storeCopy(r)
		b := s.blocks[address]
		b.tsfp, b.atsfp = b.tstp, b.tstp
		if s.blocks[address] = b; r.ended == 0 {
			s.store(r)
		} else {
			s.append(s.format(r, released))
		}
	}
	s.unsent = nil
}

// storeCopy stores a record of the partner.
func (s *server) storeCopy(r record) {
	b := s.blocks[r.lease.address]
	b.tsfp, b.atsfp = s.pair.potentialEnd(r), s.pair.potentialEnd(r)
	if s.blocks[r.lease.address] = b; b.cltt > r.stamp && r.ended == 0 {
		s.pair.world.countEvent(dhcpdClttIsLater)
		s.pair.overhang = max(s.pair.overhang, seconds(min(b.cltt-r.stamp, s.pair.lifetime())))
	}
	r.port = 0
	s.store(r)
}

// connectDhcpd brings two servers together. One that has started without a file fetches all leases, and serves nobody for the MCLT. One with an
// old file fetches nothing.
func (p *pair) connectDhcpd() {
	for _, s := range p.servers {
		other := s.partner()
		if !s.startedEmpty || other.startedEmpty {
			continue
		}
		if s.state != recovering {
			p.world.countEvent(dhcpdRecovers)
			for _, r := range other.sortedRecords() {
				s.storeCopy(r)
			}
			s.setState(recovering)
			other.state = alone
			other.append(other.formatFailoverState())
		}
		if time.Since(s.started) < seconds(p.mclt()) {
			return
		}
	}
	for _, s := range p.servers {
		s.startedEmpty = false
		s.setState(paired)
	}
}
