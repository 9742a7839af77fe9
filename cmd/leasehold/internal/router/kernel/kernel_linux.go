package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

// Kernel is one routing table of the network namespace in which Open was called. Watch may run concurrently with the other methods. Those
// must be called from one goroutine.
type Kernel struct {
	cfg                 Config
	table               uint32
	read, write, events *netlink.Conn
	sequence            uint32   // the sequence number of the last message sent on write
	buffer              []byte   // for the messages of a batch
	metrics             []uint32 // the metrics that our routes have had; the notification filter passes routes with these metrics
	lockFD              int      // the socket that locks the table, or -1 if there is no lock
	devices             devices
	devicesInSync       bool // the field devices is up to date: no notification was lost since the last dump
}

// Open opens the sockets. It fails if the VRF does not exist, and, unless cfg.ReadOnly is set, if the process may not change routes or
// another process keeps the table.
func Open(cfg Config) (*Kernel, error) {
	k := &Kernel{cfg: cfg, table: cmp.Or(cfg.Table, unix.RT_TABLE_MAIN), lockFD: -1}
	if err := k.open(); err != nil {
		_ = k.Close()
		return nil, err
	}
	return k, nil
}

func (k *Kernel) open() (err error) {
	for _, c := range []**netlink.Conn{&k.read, &k.write, &k.events} {
		// With Strict the kernel filters dumps, and gives its reasons in words.
		if *c, err = netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Strict: true}); err != nil {
			return fmt.Errorf("opening a netlink socket: %w", err)
		}
	}
	if k.cfg.VRF != "" {
		if err := k.useVRF(); err != nil {
			return err
		}
	}
	if err := k.subscribe(); err != nil {
		return err
	}
	if k.cfg.ReadOnly {
		return nil
	}
	if err := k.checkPermission(); err != nil {
		return err
	}
	return k.lockTable()
}

// checkPermission tests whether this process may change routes, by asking the kernel to remove a route that does not exist. Only the kernel
// knows whether the process's capabilities are valid in this network namespace.
func (k *Kernel) checkPermission() error {
	none := table.Route{Prefix: netip.PrefixFrom(netip.IPv6Unspecified(), 128), Metric: math.MaxUint32}
	failed := map[int]error{}
	err := k.send([]request{{route: none, kind: unix.RTM_DELROUTE}}, failed)
	switch err = cmp.Or(err, failed[0]); {
	case errors.Is(err, unix.EPERM):
		return errors.New("this process may not change routes: run it as root, or with the capability CAP_NET_ADMIN")
	case err != nil:
		return fmt.Errorf("checking that IPv6 routes can be changed: %w", err)
	}
	return nil
}

// Close closes the sockets. The routes stay.
func (k *Kernel) Close() (err error) {
	if k.lockFD >= 0 {
		err, k.lockFD = unix.Close(k.lockFD), -1
	}
	for _, c := range []*netlink.Conn{k.read, k.write, k.events} {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}

// dumpAttempts is the maximum number of tries for one netlink dump. A dump is repeated if the kernel reports that the list changed meanwhile.
const dumpAttempts = 3

// dump requests a list from the kernel, and calls f with each entry. If the list changes meanwhile, the dump may miss even an unchanged entry,
// so it is repeated. While thousands of interfaces are being added, every attempt is interrupted. So f gets the entries of all attempts.
func dump(c *netlink.Conn, kind netlink.HeaderType, filter []byte, f func(entry []byte)) error {
	for n, interrupted := 0, true; interrupted && n < dumpAttempts; n++ {
		if _, err := c.Send(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump}, Data: filter}); err != nil {
			return err
		}
		interrupted = false
		for m, err := range c.ReceiveIter() {
			if err != nil {
				return err
			}
			interrupted = interrupted || m.Header.Flags&netlink.DumpInterrupted != 0
			f(m.Data)
		}
	}
	return nil
}

// ipv6Filter returns a dump filter that selects only the family IPv6. size is the size of the struct in the dump's messages.
func ipv6Filter(size int) []byte { return append([]byte{unix.AF_INET6}, make([]byte, size-1)...) }

// toAddr converts the address of an attribute. It returns the zero Addr if the attribute is absent.
func toAddr(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a
}
