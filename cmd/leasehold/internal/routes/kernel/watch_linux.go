package kernel

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// maxMetrics bounds the filter. Our routes have one metric, and for a moment two after it was configured anew.
const maxMetrics = 16

// Watch calls changed when an interface or an IPv6 address changes, when another program or the kernel adds, removes or overwrites a
// route that has our protocol or our metric, and when notifications were lost. It returns nil when ctx ends. A link that goes down
// causes a call for each of its routes, so changed should only note that there is work.
func (k *Kernel) Watch(ctx context.Context, changed func()) error {
	defer context.AfterFunc(ctx, func() { _ = k.events.SetReadDeadline(time.Unix(1, 0)) })()
	for {
		_, err := k.events.Receive()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return fmt.Errorf("watching interfaces and routes: %w", err)
		}
		changed()
	}
}

func (k *Kernel) subscribe() error {
	if err := k.setFilter(); err != nil {
		return err
	}
	for _, group := range []uint32{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE} {
		if err := k.events.JoinGroup(group); err != nil {
			return fmt.Errorf("subscribing to changes of interfaces and routes: %w", err)
		}
	}
	return nil
}

// watchMetric lets the filter pass routes with this metric. When another program overwrites a route of ours, the only notification is
// of the new route, which has only prefix and metric in common with ours.
func (k *Kernel) watchMetric(metric uint32) error {
	if slices.Contains(k.metrics, metric) {
		return nil
	}
	k.metrics = append(k.metrics[max(0, len(k.metrics)+1-maxMetrics):], metric)
	return k.setFilter()
}

// setFilter makes the kernel drop the notifications of routes that are not our concern. A routing daemon's full table, or a large
// batch of our own, would overflow the socket, and every overflow makes the caller read all routes again.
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
	loadAttribute := func(kind uint32) { // every IPv6 route has the two that are used here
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
