package udp

import (
	"net"
	"net/netip"
	"time"
)

// ownAddresses knows the addresses of this machine. Virtual ones come and go, so it reads them again when they are a second old.
type ownAddresses struct {
	read time.Time
	set  map[netip.Addr]bool
}

func (o *ownAddresses) has(a netip.Addr, now time.Time) bool {
	if now.Sub(o.read) >= time.Second {
		o.read = now
		if all, err := net.InterfaceAddrs(); err == nil { // otherwise the last list is the best that there is
			o.set = make(map[netip.Addr]bool, len(all))
			for _, one := range all {
				if p, err := netip.ParsePrefix(one.String()); err == nil {
					o.set[p.Addr()] = true
				}
			}
		}
	}
	return o.set[a]
}
