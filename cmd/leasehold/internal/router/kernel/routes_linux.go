package kernel

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/jsimonetti/rtnetlink/v2"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

const (
	// batchSize is how many route changes go into one system call. Even if the kernel refuses all of them, its replies fit into the default receive buffer.
	batchSize = 64
	// answerTimeout limits the wait for the kernel's acknowledgement, because the kernel may have dropped that message.
	answerTimeout = 10 * time.Second
)

// Routes returns our routes in the table, of any metric, sorted by prefix. If another program changes the table meanwhile, the kernel
// can leave routes out; Apply accepts it if they are added again.
func (k *Kernel) Routes() ([]table.Route, error) {
	filter, err := (&rtnetlink.RouteMessage{Family: unix.AF_INET6, Protocol: Protocol, Attributes: rtnetlink.RouteAttributes{Table: k.table}}).MarshalBinary()
	if err != nil {
		return nil, err
	}
	var routes []table.Route
	err = dump(k.read, unix.RTM_GETROUTE, filter, func(b []byte) {
		if r, ours := k.parseRoute(b); ours {
			routes = append(routes, r)
		}
	})
	if err != nil && !errors.Is(err, unix.ENOENT) { // a table exists only once it has had a route
		return nil, fmt.Errorf("listing the routes of table %d: %w", k.table, err)
	}
	for _, r := range routes {
		if err := k.watchMetric(r.Metric); err != nil {
			return nil, err
		}
	}
	// If another program changes the table during the dump, the kernel can also list a route twice.
	slices.SortFunc(routes, func(a, b table.Route) int { return cmp.Or(a.Prefix.Compare(b.Prefix), cmp.Compare(a.Metric, b.Metric)) })
	return slices.Compact(routes), nil
}

// parseRoute reads a struct rtmsg and its attributes, and reports whether the route is ours.
func (k *Kernel) parseRoute(b []byte) (_ table.Route, ours bool) {
	var m rtnetlink.RouteMessage
	if m.UnmarshalBinary(b) != nil {
		return table.Route{}, false
	}
	a := &m.Attributes
	r := table.Route{Prefix: netip.PrefixFrom(cmp.Or(toAddr(a.Dst), netip.IPv6Unspecified()), int(m.DstLength)), Metric: a.Priority}
	switch {
	case m.Type != unix.RTN_UNICAST:
		r.Altered = m.Type != unix.RTN_UNREACHABLE
	case len(a.Multipath) > 0: // somebody has appended next hops to ours
		r.Via, r.Index, r.Altered = toAddr(a.Multipath[0].Gateway), int(a.Multipath[0].Hop.IfIndex), true
	default:
		if r.Via, r.Index = toAddr(a.Gateway), int(a.OutIface); !r.Via.IsValid() && r.Prefix.IsSingleIP() {
			r.Via = r.Prefix.Addr()
		}
	}
	forEachAttribute(b[unix.SizeofRtMsg:], func(d *netlink.AttributeDecoder) {
		const expires = 8 // in struct rta_cacheinfo
		switch d.Type() {
		case unix.RTA_CACHEINFO:
			info := d.Bytes()
			r.Altered = r.Altered || len(info) >= expires+4 && binary.NativeEndian.Uint32(info[expires:]) != 0
		case unix.RTA_ENCAP, unix.RTA_METRICS:
			r.Altered = true
		}
	})
	return r, m.Family == unix.AF_INET6 && m.Protocol == Protocol && a.Table == k.table && m.SrcLength == 0
}

// request is one message that changes a route.
type request struct {
	change int // the index of this request's change in the argument of Apply
	route  table.Route
	kind   netlink.HeaderType
	flags  netlink.HeaderFlags
}

// Apply makes the changes in order. failed maps the index of each change that the kernel refused to the reason. All other changes were made. If
// err is not nil, it is unknown which changes were made.
//
// A new route never overwrites or joins another program's: it is refused with EEXIST. Removing a route that is gone is no failure. A
// changed route is replaced in one step; if its metric changes, the old one is removed a little later, and only if the new one stands.
func (k *Kernel) Apply(changes []table.Change) (failed map[int]error, err error) {
	if k.cfg.ReadOnly {
		return nil, errors.New("changing routes: the table was opened only for reading")
	}
	failed = map[int]error{}
	for first := 0; first < len(changes); first += batchSize {
		if err := k.applyBatch(changes[first:min(first+batchSize, len(changes))], first, failed); err != nil {
			return failed, fmt.Errorf("changing routes: %w", err)
		}
	}
	return failed, nil
}

func (k *Kernel) applyBatch(changes []table.Change, first int, failed map[int]error) error {
	requests := make([]request, 0, batchSize)
	var outdated []request
	for i, c := range changes {
		remove := request{change: first + i, route: c.Old, kind: unix.RTM_DELROUTE}
		if !c.New.Prefix.IsValid() {
			requests = append(requests, remove)
			continue
		}
		if err := k.watchMetric(c.New.Metric); err != nil {
			return err
		}
		add := request{change: first + i, route: c.New, kind: unix.RTM_NEWROUTE, flags: netlink.Create | netlink.Excl}
		if c.Old.Prefix == c.New.Prefix && c.Old.Metric == c.New.Metric {
			add.flags = netlink.Create | netlink.Replace
		} else if c.Old.Prefix.IsValid() {
			outdated = append(outdated, remove)
		}
		requests = append(requests, add)
	}
	if err := k.send(requests, failed); err != nil {
		return err
	}
	var again []request
	for _, r := range requests {
		if errors.Is(failed[r.change], unix.EEXIST) && k.occupiedByUs(r.route) {
			delete(failed, r.change)
			r.flags = netlink.Create | netlink.Replace
			again = append(again, r)
		}
	}
	if err := k.send(again, failed); err != nil {
		return err
	}
	return k.send(slices.DeleteFunc(outdated, func(r request) bool { return failed[r.change] != nil }), failed)
}

// occupiedByUs reports whether the kernel already has a route of ours with r's prefix and metric. This can happen if Routes has missed that
// route. The kernel can look up only the route that it would use for a packet. So the result is also false if our route has the type
// unreachable, or if a better route hides it.
func (k *Kernel) occupiedByUs(r table.Route) bool {
	m := rtnetlink.RouteMessage{
		Family: unix.AF_INET6, DstLength: 128, Flags: unix.RTM_F_FIB_MATCH,
		Attributes: rtnetlink.RouteAttributes{Dst: r.Prefix.Addr().AsSlice(), OutIface: uint32(r.Index)}, // the interface selects the VRF
	}
	data, err := m.MarshalBinary()
	if err != nil {
		return false
	}
	answer, err := k.read.Execute(netlink.Message{Header: netlink.Header{Type: unix.RTM_GETROUTE, Flags: netlink.Request}, Data: data})
	if err != nil || len(answer) != 1 {
		return false
	}
	found, ours := k.parseRoute(answer[0].Data)
	return ours && found.Prefix == r.Prefix && found.Metric == r.Metric && !found.Altered
}

// send sends the requests in one system call, and adds the refusals to failed. Only the last request asks for an acknowledgement. The
// kernel reports each refusal anyway, with its sequence number, and continues with the next request.
func (k *Kernel) send(requests []request, failed map[int]error) error {
	if len(requests) == 0 {
		return nil
	}
	if k.sequence > math.MaxUint32-batchSize {
		k.sequence = 0 // no message gets the number 0, because the library's errors use 0 for "no number"
	}
	first := k.sequence + 1
	requests[len(requests)-1].flags |= netlink.Acknowledge
	k.buffer = k.buffer[:0]
	for _, r := range requests {
		k.sequence++
		k.buffer = appendRequest(k.buffer, r, k.table, k.sequence)
	}
	if err := k.sendBuffer(); err != nil {
		return err
	}
	if err := k.write.SetReadDeadline(time.Now().Add(answerTimeout)); err != nil {
		return err
	}
	for answered := uint32(0); answered != k.sequence; {
		acks, err := k.write.Receive()
		if err == nil {
			for _, ack := range acks {
				answered = ack.Header.Sequence
			}
			continue
		}
		refusal, ok := errors.AsType[*netlink.OpError](err)
		if !ok || refusal.Sequence == 0 {
			return err
		}
		answered = refusal.Sequence
		if answered < first || answered > k.sequence {
			continue // left over from a batch that ended with an error
		}
		if r := requests[answered-first]; r.kind != unix.RTM_DELROUTE || !errors.Is(refusal, unix.ESRCH) {
			failed[r.change] = explainRefusal(refusal)
		}
	}
	return nil
}

func (k *Kernel) sendBuffer() error {
	raw, err := k.write.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Write(func(fd uintptr) bool {
		_, sendErr = unix.Write(int(fd), k.buffer) // the kernel does the work in this call, so there is nothing to wait for
		return true
	})
	return cmp.Or(err, sendErr)
}

// appendRequest encodes r as an rtnetlink(7) message, and appends it to b. It does not use the library's encoder, whose allocations would take a
// third as long as the kernel's own work. A request to remove a route names our next hop, so the kernel keeps any next hop that another program
// has appended.
func appendRequest(b []byte, r request, tableID, sequence uint32) []byte {
	order, start, kind := binary.NativeEndian, len(b), uint8(unix.RTN_UNICAST)
	if r.route.Index == 0 && !r.route.Via.IsValid() {
		kind = unix.RTN_UNREACHABLE
	}
	attribute := func(kind, size uint16) []byte {
		return order.AppendUint16(order.AppendUint16(b, unix.SizeofRtAttr+size), kind)
	}

	b = order.AppendUint32(b, 0) // struct nlmsghdr; the length is set below
	b = order.AppendUint16(order.AppendUint16(b, uint16(r.kind)), uint16(netlink.Request|r.flags))
	b = order.AppendUint32(order.AppendUint32(b, sequence), 0)
	b = append(b, unix.AF_INET6, uint8(r.route.Prefix.Bits()), 0, 0, 0, Protocol, 0, kind, 0, 0, 0, 0) // struct rtmsg
	b = order.AppendUint32(attribute(unix.RTA_TABLE, 4), tableID)
	b = order.AppendUint32(attribute(unix.RTA_PRIORITY, 4), r.route.Metric)
	b = order.AppendUint32(attribute(unix.RTA_OIF, 4), uint32(r.route.Index)) // 0: none
	destination, via := r.route.Prefix.Addr().As16(), r.route.Via.As16()
	b = append(attribute(unix.RTA_DST, 16), destination[:]...)
	isDirect := r.route.Prefix.IsSingleIP() && via == destination
	if r.route.Via.IsValid() && !isDirect {
		b = append(attribute(unix.RTA_GATEWAY, 16), via[:]...)
	}
	order.PutUint32(b[start:], uint32(len(b)-start))
	return b
}

// explainRefusal turns the kernel's refusal into a readable error, which wraps the unix.Errno.
func explainRefusal(refusal *netlink.OpError) error {
	switch {
	case errors.Is(refusal, unix.EEXIST):
		return fmt.Errorf("there is already a route with this prefix and metric (%w)", refusal.Err)
	case refusal.Message != "":
		return fmt.Errorf("%s (%w)", refusal.Message, refusal.Err)
	}
	return refusal.Err
}
