package kernel

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

// maxMetrics limits the route metrics in the BPF filter. Our routes have one metric, or briefly two after the configuration has changed.
const maxMetrics = 16

// eventBuffer is the size of the receive buffer for notifications, in octets. It is enough for a few thousand interfaces.
const eventBuffer = 16 << 20

// Watch calls changed when Update may have news. It returns nil when ctx ends.
func (k *Kernel) Watch(ctx context.Context, changed func()) error {
	defer context.AfterFunc(ctx, func() { _ = k.events.SetReadDeadline(time.Unix(1, 0)) })()
	raw, err := k.events.SyscallConn()
	if err == nil {
		err = raw.Read(func(uintptr) bool { // the runtime calls it again after each notification
			changed()
			return false
		})
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("watching interfaces and routes: %w", err)
}

// Update returns what has changed since its last call: interfaces, their IPv6 addresses, and routes that have our protocol or our metric,
// unless Apply has changed them. It does not wait. It lists all interfaces only at its first call, and after notifications were lost.
func (k *Kernel) Update() (u table.Update, err error) {
	changed := map[int]bool{}
	if err := k.readNotifications(&u, changed); err != nil {
		return u, err
	}
	if !k.devicesInSync {
		if err := k.listDevices(); err != nil {
			return u, err
		}
		k.devicesInSync, u.All, u.ReadRoutes = true, true, true
		if err := k.readNotifications(&u, changed); err != nil { // after another overflow, the next notification causes another dump
			return u, err
		}
		for index := range k.devices.links {
			changed[index] = true
		}
	}
	k.devices.fillUpdate(&u, changed)
	return u, nil
}

// readNotifications applies the kernel's waiting notifications to k.devices and to u. It adds the index of each affected device to changed.
func (k *Kernel) readNotifications(u *table.Update, changed map[int]bool) error {
	raw, err := k.events.SyscallConn()
	for k.buffer = slices.Grow(k.buffer[:0], 1<<16); err == nil; {
		var n int
		if failed := raw.Control(func(fd uintptr) { n, _, err = unix.Recvfrom(int(fd), k.buffer[:cap(k.buffer)], unix.MSG_DONTWAIT) }); failed != nil {
			err = failed
		}
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case errors.Is(err, unix.ENOBUFS):
			k.devicesInSync, err = false, nil
		case err == nil:
			var messages []syscall.NetlinkMessage
			messages, err = syscall.ParseNetlinkMessage(k.buffer[:n])
			for i := 0; i < len(messages) && k.devicesInSync; i++ {
				k.applyNotification(messages[i].Header.Type, messages[i].Data, u, changed)
			}
		}
	}
	k.devicesInSync = false
	return fmt.Errorf("reading changes of interfaces and routes: %w", err)
}

func (k *Kernel) applyNotification(kind uint16, b []byte, u *table.Update, changed map[int]bool) {
	d := &k.devices
	switch kind {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		l, ok := parseLink(b)
		if !ok {
			return
		}
		if changed[l.Index] = true; d.links[l.Index].Up && (!l.Up || kind == unix.RTM_DELLINK) {
			u.WentDown = append(u.WentDown, l.Index)
		}
		if d.links[l.Index] = l; kind == unix.RTM_DELLINK {
			delete(d.links, l.Index)
			delete(d.addresses, l.Index)
			delete(changed, l.Index)
			u.Removed = append(u.Removed, l.Index) // also if a new interface gets the index at once
		}
		if l.vrfTable != 0 && (l.Name == k.cfg.VRF) != (l.Index == d.vrf) { // the VRF was recreated or renamed
			k.devicesInSync = false
		}
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if a, ok := parseAddress(b); ok {
			d.setAddress(a, kind == unix.RTM_NEWADDR)
			changed[a.index] = true
		}
	default:
		if r, ours := k.parseRoute(b); ours && kind == unix.RTM_DELROUTE && !r.Altered {
			u.Deleted = append(u.Deleted, r)
		} else {
			u.ReadRoutes = true
		}
	}
}

func (k *Kernel) subscribe() error {
	if err := k.setFilter(); err != nil {
		return err
	}
	_ = k.events.SetReadBuffer(eventBuffer) // with a smaller one, interfaces are only listed more often
	for _, group := range []uint32{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE} {
		if err := k.events.JoinGroup(group); err != nil {
			return fmt.Errorf("subscribing to changes of interfaces and routes: %w", err)
		}
	}
	return nil
}

// watchMetric makes the notification filter pass all routes with this metric. This detects when another program overwrites one of our routes.
// The kernel then reports only the new route, which shares just its prefix and metric with our route.
func (k *Kernel) watchMetric(metric uint32) error {
	if slices.Contains(k.metrics, metric) {
		return nil
	}
	k.metrics = append(k.metrics[max(0, len(k.metrics)+1-maxMetrics):], metric)
	return k.setFilter()
}

// setFilter installs a BPF filter that drops the notifications about other programs' unrelated routes, and about our own changes. Without the
// filter, a routing daemon's full table or a large batch of our changes would overflow the socket. After every overflow, the caller must read
// all routes again.
func (k *Kernel) setFilter() error {
	const (
		typeOffset       = 4  // in struct nlmsghdr
		senderOffset     = 12 // likewise
		protocolOffset   = unix.SizeofNlMsghdr + 5
		attributesOffset = unix.SizeofNlMsghdr + unix.SizeofRtMsg
	)
	pass, drop := bpf.RetConstant{Val: 1<<32 - 1}, bpf.RetConstant{}
	// BPF loads in network byte order what netlink writes in the host's.
	half := func(v uint16) uint32 {
		return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, v)))
	}
	word := func(v uint32) uint32 { return binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, v)) }
	var program []bpf.Instruction
	add := func(more ...bpf.Instruction) { program = append(program, more...) }
	loadAttribute := func(kind uint32) { // every IPv6 route has both attributes that the filter loads
		add(bpf.LoadConstant{Dst: bpf.RegA, Val: attributesOffset}, bpf.LoadConstant{Dst: bpf.RegX, Val: kind},
			bpf.LoadExtension{Num: bpf.ExtNetlinkAttr}, bpf.TAX{}, bpf.LoadIndirect{Off: unix.SizeofRtAttr, Size: 4})
	}

	add(bpf.LoadAbsolute{Off: typeOffset, Size: 2},
		bpf.JumpIf{Val: half(unix.RTM_NEWROUTE), SkipTrue: 2}, bpf.JumpIf{Val: half(unix.RTM_DELROUTE), SkipTrue: 1}, pass)
	add(bpf.LoadAbsolute{Off: senderOffset, Size: 4}, bpf.JumpIf{Val: word(k.write.PID()), SkipFalse: 1}, drop)
	loadAttribute(unix.RTA_TABLE)
	add(bpf.JumpIf{Val: word(k.table), SkipTrue: 1}, drop)
	add(bpf.LoadAbsolute{Off: protocolOffset, Size: 1}, bpf.JumpIf{Val: Protocol, SkipFalse: 1}, pass)
	loadAttribute(unix.RTA_PRIORITY)
	for _, metric := range k.metrics {
		add(bpf.JumpIf{Val: word(metric), SkipFalse: 1}, pass)
	}
	add(drop)

	raw, err := bpf.Assemble(program)
	if err == nil {
		err = k.events.SetBPF(raw)
	}
	if err != nil {
		return fmt.Errorf("setting the filter for changes of routes: %w", err)
	}
	return nil
}
