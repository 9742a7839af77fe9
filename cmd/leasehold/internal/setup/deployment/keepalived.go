package deployment

import (
	"fmt"
	"net/netip"
	"path"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/ready"
)

// Defaults of Keepalived.
const (
	DefaultAdvert   = 100 * time.Millisecond
	DefaultRouterID = 47
	TrackFile       = "/run/leasehold-ready/keepalived" // as the agent's unit writes it
)

// VRRP priorities. When the holder of an address gives it up, a backup waits (256 - priority)/256 of the advertisement interval (RFC 5798
// 6.1). Backups with equal priorities would all take the address, so each node has its own. The holder has the highest priority, so that a
// returning node does not take the address back.
const (
	holderPriority = 254
	firstPriority  = 253
	partialPenalty = 134                // for a node that gives partial answers; the holder then has 120, less than a ready node in the files of any release
	lastPriority   = partialPenalty + 2 // so that such a node stays above one that gives nothing, which has 1
	unreadyPenalty = 253                // the weight of the track file, as the template has it
	priorityStep   = 50                 // makes the next backup wait 20 ms longer, with the default interval
)

// backupPriority returns the VRRP priority of a ready node that does not hold the address. i is the node's index, and n is the number of nodes.
func backupPriority(i, n int) int {
	return firstPriority - min(i*priorityStep, i*(firstPriority-lastPriority)/max(n-1, 1))
}

// Keepalived is a deployment of virtual addresses on one network.
type Keepalived struct {
	Plan
	Addresses []netip.Prefix // the virtual addresses, each with the length of the network's prefix
	RouterID  int            // VRRP's virtual router id of the first address; each further one has the next. 1 to 255
	Advert    time.Duration  // between VRRP advertisements, in whole hundredths of a second
	Unicast   bool           // advertise to each node's address, for networks without multicast
	TrackFile string         // file in which the agent reports readiness to keepalived
}

// PartialFile is the file in which the agent reports that the node gives partial answers.
func (k Keepalived) PartialFile() string { return k.TrackFile + ready.PartialSuffix }

// PartialWeight is the weight of PartialFile. It gives back a part of what the node has lost by not being ready.
func (Keepalived) PartialWeight() int { return unreadyPenalty - partialPenalty }

// vrrp is the template data for one virtual address.
type vrrp struct {
	Name      string
	Address   netip.Prefix
	LinkLocal netip.Prefix
	RouterID  int
}

// Files are the files of every node: keepalived.conf and leasehold-ready.service. Errors wrap ErrPlan.
func (k Keepalived) Files() ([]File, error) {
	if err := k.check(); err != nil {
		return nil, err
	}
	var routers []vrrp
	for i, a := range k.Addresses {
		local := netip.MustParseAddr("fe80::547:0").As16()
		local[15] = byte(k.RouterID + i)
		routers = append(routers, vrrp{Name: fmt.Sprintf("leasehold%d", i+1), Address: a, RouterID: k.RouterID + i,
			LinkLocal: netip.PrefixFrom(netip.AddrFrom16(local), 64)})
	}
	writes := path.Dir(k.TrackFile)
	if writes == path.Dir(TrackFile) {
		writes = "" // the unit makes that folder
	}
	var files []File
	for i, n := range k.Nodes {
		own := backupPriority(i, len(k.Nodes))
		var peers []Node
		for _, other := range k.Nodes {
			if other != n {
				peers = append(peers, other)
			}
		}
		data := struct {
			Keepalived
			Node     Node
			Peers    []Node
			Routers  []vrrp
			Priority int
			Holding  int // added to the priority of the holder
			Seconds  string
			Agent    string
			AfterAll string
			User     string
			Before   string
			Writes   string
		}{k, n, peers, routers, own, holderPriority - own, formatSeconds(k.Advert),
			"--track-file " + k.TrackFile, "echo 3 >" + k.TrackFile, "", "keepalived.service", writes}
		for _, f := range [][2]string{{"keepalived.conf", "keepalived.conf.tmpl"}, {"leasehold-ready.service", "ready.service.tmpl"}} {
			file, err := render(n.Name, f[0], f[1], data)
			if err != nil {
				return nil, err
			}
			files = append(files, file)
		}
	}
	return files, nil
}

func (k Keepalived) check() error {
	if err := k.Plan.check(); err != nil {
		return err
	}
	seen := k.nodeAddresses()
	for _, a := range k.Addresses {
		switch {
		case !isUsable(a.Addr()):
			return fmt.Errorf("%w: virtual address %v: want an address with its prefix length", ErrPlan, a)
		case seen[a.Addr()]:
			return fmt.Errorf("%w: virtual address %v is a node's, or given twice", ErrPlan, a.Addr())
		}
		seen[a.Addr()] = true
		if err := k.checkNodesHaveFamily(a.Addr()); err != nil && k.Unicast {
			return err
		}
	}
	switch last := k.RouterID + len(k.Addresses) - 1; {
	case len(k.Addresses) == 0:
		return fmt.Errorf("%w: no virtual address", ErrPlan)
	case k.RouterID < 1 || last > 255:
		return fmt.Errorf("%w: virtual router ids %d to %d: want 1 to 255", ErrPlan, k.RouterID, last)
	case k.Advert < 10*time.Millisecond || k.Advert > 40*time.Second || k.Advert%(10*time.Millisecond) != 0:
		return fmt.Errorf("%w: --advert %v: want 10ms to 40s, in steps of 10ms", ErrPlan, k.Advert)
	case !plainPath.MatchString(k.TrackFile):
		return fmt.Errorf("%w: track file %q: want an absolute path of plain characters", ErrPlan, k.TrackFile)
	}
	return nil
}

// formatSeconds formats a duration for keepalived's configuration.
func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.2f", d.Seconds()) }
