package kernel

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/routes/table"
)

// Kernel is one routing table of the network namespace in which Open was called. Watch may run beside the other methods, which are for
// one goroutine.
type Kernel struct {
	cfg                 Config
	table               uint32
	read, write, events *netlink.Conn
	sequence            uint32   // of the last message on write
	buffer              []byte   // for the messages of a batch
	metrics             []uint32 // those that our routes have had, for the filter of events
}

// Open opens the sockets. Watch reports changes from this moment on. Open fails if the VRF does not exist, and, unless cfg.ReadOnly is
// set, if the process may not change routes.
func Open(cfg Config) (*Kernel, error) {
	k := &Kernel{cfg: cfg, table: cmp.Or(cfg.Table, unix.RT_TABLE_MAIN)}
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
	return k.checkPermission()
}

// checkPermission removes a route that does not exist. Only the kernel knows whether a capability counts in this network namespace.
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
	for _, c := range []*netlink.Conn{k.read, k.write, k.events} {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}

// dumpAttempts is how often a list is asked for while the kernel says that it changed during the answer.
const dumpAttempts = 20

// dump asks for a list, and returns what convert makes of its entries, without those for which it returns false.
func dump[T, M any, P interface {
	*M
	encoding.BinaryUnmarshaler
}](c *netlink.Conn, kind netlink.HeaderType, filter encoding.BinaryMarshaler, convert func(P) (T, bool)) ([]T, error) {
	data, err := filter.MarshalBinary()
	if err != nil {
		return nil, err
	}
	for range dumpAttempts {
		if _, err := c.Send(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump}, Data: data}); err != nil {
			return nil, err
		}
		var list []T
		interrupted := false
		for m, err := range c.ReceiveIter() {
			if err != nil {
				return nil, err
			}
			interrupted = interrupted || m.Header.Flags&netlink.DumpInterrupted != 0
			entry := P(new(M))
			if err := entry.UnmarshalBinary(m.Data); err != nil {
				return nil, err
			}
			if v, ok := convert(entry); ok {
				list = append(list, v)
			}
		}
		if !interrupted {
			return list, nil
		}
	}
	return nil, fmt.Errorf("the list changed while it was read, %d times in a row", dumpAttempts)
}

// address returns the zero Addr for an attribute that is absent.
func address(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a
}
