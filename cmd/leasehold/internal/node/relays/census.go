package relays

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// maxPaths is the maximum number of relayPaths in a census, and limits its memory. Leases on further paths count in the totals, but for no relay.
const maxPaths = 1 << 18

// relayPath counts the leases that have the same source and link, and came through the same relays. "Path" in this package means one relayPath.
type relayPath struct {
	link   binding.LinkID
	source string
	relays []netip.Addr // the addresses of these relays: the source address of the relayed message, and the link-addresses
	leases uint64
	oldest binding.Time // the oldest last-transaction time among these leases

	unrenewed uint64 // leases with less than a quarter of their lifetime left

	chain   binding.Chain // the relay chain of one of these leases; rehearsals use it as a sample
	options []byte        // the options of one of these leases, if they are IPv4; rehearsals use them as a sample

	group *renewals.Group // may be nil
}

// pathAddress connects an address of a relay to a path through that relay. The address is the source address of the relay's messages, or a link-address.
type pathAddress struct {
	address netip.Addr
	path    int
}

type linkCount struct {
	leases, withoutRelayData uint64
	pooled                   uint64 // the leases that are inside the link's address pools
	relayDataAges
}

type poolCount struct {
	leases uint64
	used   float64 // the used share of the pool's address space
}

// census holds the lease counts of one address family, from one walk over all leases. It does not change after it is built.
type census struct {
	change, linksChanged uint64 // the change numbers of the view that was counted; they show whether the census is still current
	at                   time.Time
	took                 time.Duration // without its rests
	table                *link.Links
	isIPv4               bool
	sourceNames          map[uint16]string

	leases, withoutRelayID uint64
	sources                map[string]uint64
	withoutRelayData       map[string]uint64 // by source
	links                  map[binding.LinkID]*linkCount
	pools                  map[netip.Prefix]*poolCount
	paths                  []relayPath
	known                  map[string]int   // for each result of appendPathKey, the index in paths
	byRelayID              map[string][]int // for each relay-id, the indexes of its entries in paths
	byAddress              []pathAddress    // sorted by address
	falls                  []fall

	pathIndex pathIndex
	unshared  unsharedCount
	nested    nestedCount

	// Only the IPv6 census has these fields.
	ipv4    *census                              // the IPv4 census of the same view
	shared  map[sharedNetwork]*adminv1.PoolCount // the pool use of IPv4 shared networks
	fullest []*adminv1.PoolCount                 // the use of the fullest pools, at most maxFullest entries
	staleAt binding.Time                         // the cluster time at which the counts are out of date, even if no lease changes
}

// walker builds a census. It allocates only when it sees a link, source, pool or path for the first time.
type walker struct {
	*census
	*renewalCount
	key, lastKey            []byte
	lastPath                int // the path of lastKey: most leases have the path of the lease before them
	on                      *linkCount
	onLink                  binding.LinkID
	sources                 []uint64 // lease counts, indexed by source number
	sourcesWithoutRelayData []uint64 // counts of leases without relay data, indexed by source number
}

// takeCensus counts the leases in r.view, and also passes them to r.tracker, which tracks renewals. It returns nil if ctx ends first.
func takeCensus(ctx context.Context, r *renewalCount) *census {
	c := countFamilies(ctx, r)
	if c == nil {
		return nil
	}
	c.staleAt = r.tracker.FinishCount(r.view.Clock(), r.clients, r)
	// If some leases are at only one server of a pair, repeat the census soon. The count of such leases changes when the partner gets them, or when an
	// agent checks its server. But neither event advances the view's change counter.
	if c.unshared.hasAny || c.ipv4.unshared.hasAny {
		c.staleAt = min(c.staleAt, r.view.Clock()+sharingTime/3)
	}
	c.countSharedNetworks()
	c.findFullest()
	c.took = time.Since(c.at) - r.rested
	return c
}

// ofFamily returns the census of one address family. It returns nil if c is nil.
func (c *census) ofFamily(ipv4 bool) *census {
	if c != nil && ipv4 {
		return c.ipv4
	}
	return c
}

// ofLink returns the census of the address family that a link belongs to.
func (c *census) ofLink(id binding.LinkID) *census {
	prefixes := c.table.Prefixes(id)
	return c.ofFamily(len(prefixes) > 0 && prefixes[0].Addr().Is4())
}

// countFamilies counts the leases of both families. It returns nil if ctx ends first.
func countFamilies(ctx context.Context, r *renewalCount) *census {
	c := countFamily(ctx, r, binding.IPv6)
	if c == nil {
		return nil
	}
	if c.ipv4 = countFamily(ctx, r, binding.IPv4); c.ipv4 == nil {
		return nil
	}
	return c
}

func countFamily(ctx context.Context, r *renewalCount, family binding.Family) *census {
	view := r.view
	c := &census{
		change: view.Change(), linksChanged: view.LinksChanged(), at: time.Now(), table: view.Links(), isIPv4: family == binding.IPv4, sourceNames: map[uint16]string{},
		sources: map[string]uint64{}, withoutRelayData: map[string]uint64{}, links: map[binding.LinkID]*linkCount{},
		pools: map[netip.Prefix]*poolCount{}, known: map[string]int{}, byRelayID: map[string][]int{},
	}
	c.nested.lengths = view.DelegatedLengths()
	w := walker{census: c, renewalCount: r}
	var client binding.Client
	for n, cursor := 0, view.Walk(binding.Query{Family: family}); cursor.Next(&client); n++ {
		if n%clientsAtOnce == clientsAtOnce-1 {
			if r.GiveWay(); ctx.Err() != nil {
				return nil
			}
		}
		w.countClient(&client)
	}
	for number, n := range w.sources {
		if name := view.SourceName(uint16(number)); n > 0 {
			c.sources[name], c.sourceNames[uint16(number)] = n, name
			if w.sourcesWithoutRelayData[number] > 0 {
				c.withoutRelayData[name] = w.sourcesWithoutRelayData[number]
			}
		}
	}
	slices.SortFunc(c.byAddress, func(a, b pathAddress) int { return a.address.Compare(b.address) })
	return c
}

func (w *walker) countClient(c *binding.Client) {
	var newest *binding.Entry
	var group *renewals.Group
	for i := range c.Entries {
		e := &c.Entries[i]
		if e.State != binding.Active {
			continue
		}
		if e.Kind == binding.PD {
			w.nested.count(w.view, w.census, c, e)
		}
		if e.IsUnshared {
			w.unshared.count(w.view, w.census, c, e)
		}
		if g := w.count(c.Link, e); e.Valid != binding.Infinity && (newest == nil || mattersMore(e, newest)) {
			newest, group = e, g
		}
	}
	if newest != nil {
		w.clients++
		group.Count(renewals.Lease{ID: xxhash.Sum64(c.DUID), Line: hashLine(newest), Last: newest.LastTransaction, Valid: newest.Valid,
			Stamp: newest.Stamp, Delegated: newest.Kind == binding.PD})
	}
}

// hashLine returns a hash of what clientinfo.Path.Line shows for a lease, or 0 if that is nothing. It allocates nothing.
func hashLine(e *binding.Entry) uint64 {
	var port, remote []byte
	if a := e.Prefix.Addr(); a.Is4() {
		info := binding.ReadLease4(a, nil, e.Options).RelayAgentInfo
		port, remote = binding.SubOption(info, binding.SubOptionCircuitID), binding.SubOption(info, binding.SubOptionRemoteID)
	}
	for level := range e.Chain.Levels { // the last is nearest to the client
		for code, value := range binding.Options(level.Options) {
			switch {
			case len(value) == 0:
			case code == uint16(dhcpv6.OptionInterfaceID):
				port = value
			case code == uint16(dhcpv6.OptionRemoteID):
				remote = value
			}
		}
	}
	if len(port)+len(remote) == 0 {
		return 0
	}
	return xxhash.Sum64(port) ^ bits.RotateLeft64(xxhash.Sum64(remote), 1)
}

// mattersMore reports whether the lease a says more than b about whether their client is online: see renewals.Lease.
func mattersMore(a, b *binding.Entry) bool {
	if (a.Kind == binding.PD) != (b.Kind == binding.PD) {
		return a.Kind == binding.PD
	}
	return a.LastTransaction > b.LastTransaction
}

// count counts a lease, and returns its group for renewals, or nil.
func (w *walker) count(id binding.LinkID, e *binding.Entry) *renewals.Group {
	if w.on == nil || w.onLink != id { // the walk goes link by link
		if w.on, w.onLink = w.links[id], id; w.on == nil {
			w.on = &linkCount{}
			w.links[id] = w.on
		}
	}
	on := w.on
	for len(w.sources) <= int(e.Source) {
		w.sources, w.sourcesWithoutRelayData = append(w.sources, 0), append(w.sourcesWithoutRelayData, 0)
	}
	w.leases++
	on.leases++
	w.sources[e.Source]++
	if e.Kind == binding.PD {
		w.countInPool(id, e.Prefix)
	} else if binding.InRanges(w.table.AddressPools(id), e.Prefix.Addr()) {
		on.pooled++
	}
	if a := e.Prefix.Addr(); a.Is4() && slices.ContainsFunc(w.table.Pools(id), func(p netip.Prefix) bool { return p.Contains(a) }) {
		on.pooled++
	}
	relayID4, relayed := readRelayData(e)
	if !relayed {
		on.withoutRelayData++
		on.noteWithout(e)
		w.sourcesWithoutRelayData[e.Source]++
		return w.groupWithoutRelay(id, e.Source)
	}
	on.newestWith = max(on.newestWith, e.LastTransaction)
	return w.countOnPath(id, e, relayID4)
}

// readRelayData reports whether a lease has relay data. An IPv4 lease has no relay chain; relayID4 is the relay-id from its option 82.
func readRelayData(e *binding.Entry) (relayID4 []byte, relayed bool) {
	var info []byte
	if a := e.Prefix.Addr(); a.Is4() {
		info = binding.ReadLease4(a, nil, e.Options).RelayAgentInfo
	}
	return binding.SubOption(info, binding.SubOptionRelayID), len(e.Chain)+len(info) > 0
}

// appendPathKey appends to dst the key that identifies a lease's relayPath. The key consists of the link, the source, and the addresses and relay-ids of
// the relays.
func appendPathKey(dst []byte, id binding.LinkID, e *binding.Entry, relayID4 []byte) (key []byte, hasRelayID bool) {
	sender := e.Chain.Sender().As16()
	key = append(binary.BigEndian.AppendUint64(dst, uint64(id)<<16|uint64(e.Source)), sender[:]...)
	var inner netip.Addr // the previous level's peer-address: the next relay toward the client, if there is one
	for level := range e.Chain.Levels {
		if inner.IsGlobalUnicast() { // skip a link-local peer-address: behind a lightweight relay it is the client's own address (RFC 6221)
			key = inner.AppendTo(key)
		}
		a := level.Link.As16()
		key, inner = append(key, a[:]...), level.Peer
	}
	bare := len(key)
	for relayID := range e.Chain.RelayIDs {
		key = append(append(key, byte(len(relayID))), relayID...)
	}
	key = append(key, relayID4...)
	return key, len(key) > bare
}

func (w *walker) countInPool(id binding.LinkID, prefix netip.Prefix) {
	for _, pool := range w.table.Pools(id) {
		if pool.Bits() > prefix.Bits() || !pool.Contains(prefix.Addr()) {
			continue
		}
		p := w.pools[pool]
		if p == nil {
			p = &poolCount{}
			w.pools[pool] = p
		}
		p.leases++
		p.used += math.Ldexp(1, pool.Bits()-prefix.Bits())
	}
}

// countOnPath adds a lease with relay data to the counts of its relayPath, and creates the path if it is new. It returns the group in which the path's
// renewals are tracked. If the path is new and there are already maxPaths paths, countOnPath returns nil.
func (w *walker) countOnPath(id binding.LinkID, e *binding.Entry, relayID4 []byte) *renewals.Group {
	var hasRelayID bool
	if w.key, hasRelayID = appendPathKey(w.key[:0], id, e, relayID4); !hasRelayID {
		w.withoutRelayID++
	}
	i, ok := w.lastPath, bytes.Equal(w.key, w.lastKey)
	if !ok {
		i, ok = w.known[string(w.key)]
	}
	if !ok {
		if len(w.paths) == maxPaths {
			return nil
		}
		if i = w.addPath(id, e); len(relayID4) > 0 {
			w.byRelayID[string(relayID4)] = append(w.byRelayID[string(relayID4)], i)
		}
		w.paths[i].group = w.groupBehindRelay(id, e, relayID4)
	}
	w.key, w.lastKey, w.lastPath = w.lastKey, w.key, i
	p := &w.paths[i]
	p.leases, p.oldest = p.leases+1, min(cmp.Or(p.oldest, e.LastTransaction), e.LastTransaction)
	if binding.Remaining(e.Valid, e.LastTransaction, w.view.Clock()) < e.Valid/4 {
		p.unrenewed++
	}
	return p.group
}

func (w *walker) addPath(id binding.LinkID, e *binding.Entry) int {
	i := len(w.paths)
	w.known[string(w.key)] = i
	w.paths = append(w.paths, relayPath{link: id, source: w.view.SourceName(e.Source), chain: bytes.Clone(e.Chain)})
	if w.isIPv4 {
		w.paths[i].options = bytes.Clone(e.Options)
	}
	seen := func(a netip.Addr) {
		if !a.IsUnspecified() {
			w.byAddress, w.paths[i].relays = append(w.byAddress, pathAddress{a, i}), append(w.paths[i].relays, a)
		}
	}
	seen(e.Chain.Sender())
	for level := range e.Chain.Levels {
		seen(level.Link)
	}
	for relayID := range e.Chain.RelayIDs {
		if paths := w.byRelayID[string(relayID)]; len(paths) == 0 || paths[len(paths)-1] != i {
			w.byRelayID[string(relayID)] = append(paths, i)
		}
	}
	return i
}

// isFull reports whether the census has reached maxPaths in one family. Some leases may then be assigned to no relay.
func (c *census) isFull() bool { return max(len(c.paths), len(c.ipv4.paths)) == maxPaths }

// addressesIn returns the relay addresses that are in a prefix, with their paths.
func (c *census) addressesIn(p netip.Prefix) []pathAddress {
	i, _ := slices.BinarySearchFunc(c.byAddress, p.Masked().Addr(), func(s pathAddress, a netip.Addr) int { return s.address.Compare(a) })
	end := i
	for end < len(c.byAddress) && p.Contains(c.byAddress[end].address) {
		end++
	}
	return c.byAddress[i:end]
}

// pathsThrough returns the indexes of the paths that go through a relay with an address in one of the prefixes.
func (c *census) pathsThrough(prefixes []netip.Prefix) (paths []int) {
	for _, p := range prefixes {
		for _, s := range c.addressesIn(p) {
			paths = append(paths, s.path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// selectedLinks returns the links that a query by this link-address selects.
func (c *census) selectedLinks(a netip.Addr) []binding.LinkID {
	links := c.table.Select(nil, a)
	for _, i := range c.pathsThrough([]netip.Prefix{netip.PrefixFrom(a, a.BitLen())}) {
		links = append(links, c.paths[i].link)
	}
	slices.Sort(links)
	return slices.Compact(links)
}

// leasesOn returns the number of leases on the paths.
func (c *census) leasesOn(paths []int) (leases uint64) {
	for _, i := range paths {
		leases += c.paths[i].leases
	}
	return leases
}
