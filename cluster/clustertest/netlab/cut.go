//go:build linux

package netlab

import (
	"fmt"
	"os/exec"
	"strings"
)

// layCuts installs the nftables rule that drops frames whose pair of input and output port is in the set "cut".
func (l *Lab) layCuts() {
	l.tb.Helper()
	l.nft(`table bridge lab {
	set cut { type ifname . ifname; }
	chain forward {
		type filter hook forward priority 0;
		iifname . oifname @cut drop
	}
}`)
}

// Cut drops all frames that the first host sends to the second host. The other direction is not affected, and both interfaces stay
// up. Repeating a cut is no error.
func (l *Lab) Cut(from, to *Host) {
	l.tb.Helper()
	l.nft(fmt.Sprintf("add element bridge lab cut { %q . %q }", from.port, to.port))
}

// CutBoth drops everything between two hosts, in both directions.
func (l *Lab) CutBoth(a, b *Host) {
	l.tb.Helper()
	l.Cut(a, b)
	l.Cut(b, a)
}

// Isolate drops all frames between h and the other hosts, as if h had lost power. Its interface stays up.
func (l *Lab) Isolate(h *Host) {
	l.tb.Helper()
	for _, other := range l.Hosts() {
		if other != h {
			l.CutBoth(h, other)
		}
	}
}

// Partition splits the network. Each argument is one side, a group of hosts. All frames between hosts of different sides are
// dropped. Traffic within a side is not affected, nor is the traffic of a host that belongs to no side.
func (l *Lab) Partition(sides ...[]*Host) {
	l.tb.Helper()
	for i, side := range sides {
		for _, other := range sides[i+1:] {
			for _, a := range side {
				for _, b := range other {
					l.CutBoth(a, b)
				}
			}
		}
	}
}

// Mend removes the cuts between two hosts, in both directions.
func (l *Lab) Mend(a, b *Host) {
	l.tb.Helper()
	l.CutBoth(a, b) // nft fails to delete an element that does not exist
	l.nft(fmt.Sprintf("delete element bridge lab cut { %q . %q, %q . %q }", a.port, b.port, b.port, a.port))
}

// Heal removes all cuts between the lab's hosts. It does not undo LinkDown.
func (l *Lab) Heal() {
	l.tb.Helper()
	l.nft("flush set bridge lab cut")
}

// LinkDown simulates unplugging the host's network cable: the interface loses its carrier, but keeps its addresses.
func (h *Host) LinkDown() {
	h.lab.tb.Helper()
	h.lab.ip("-n", h.lab.wires, "link", "set", h.port, "down")
}

// LinkUp undoes LinkDown: the host's interface gets its carrier back.
func (h *Host) LinkUp() {
	h.lab.tb.Helper()
	h.lab.ip("-n", h.lab.wires, "link", "set", h.port, "up")
}

// nft applies nftables rules in the namespace of the lab's bridge.
func (l *Lab) nft(rules string) {
	l.tb.Helper()
	cmd := exec.Command("ip", "netns", "exec", l.wires, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		l.tb.Fatalf("nft %s: %v: %s", rules, err, out)
	}
}
