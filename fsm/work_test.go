package fsm

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestEveryTypeOfEntryHasABound(t *testing.T) {
	design, err := os.ReadFile("DESIGN.md")
	errtest.Must(t, err)
	_, table, _ := strings.Cut(string(design), "\n## Work of one entry\n")
	table, _, _ = strings.Cut(table, "\n## ")
	measured := map[Type]bool{}
	for _, l := range busyLog(t, 1).logs {
		measured[Type(l.Data[offType])] = true
	}
	f := newFSM(t)
	apply(t, f, newLog(t).add(AppendLevel(nil, MaxLevel), nil))
	for i := range 256 { // asks Apply, because a new type may lack its name, too
		kind := Type(i)
		if f.applyEntry(opened{kind: kind, ignorable: true, payload: bytes.Repeat([]byte{0xff}, 11)}, &Result{}) == nil && (i == 0 || i >= len(typeNames)) {
			continue
		}
		if !strings.Contains(table, "\n| "+kind.String()+" |") {
			t.Errorf("DESIGN.md, Work of one entry, has no row for %v", kind)
		}
		if !measured[kind] {
			t.Errorf("busyLog has no entry of %v", kind)
		}
	}
}

// TestWorkOfAnEntryDoesNotGrowWithTheState runs the same log with 8 times the links and leases. Trees get deeper, so some growth is right.
func TestWorkOfAnEntryDoesNotGrowWithTheState(t *testing.T) {
	slowtest.Skip(t)
	const few, times, growth = 2500, 8, 1.6
	program := filepath.Join(t.TempDir(), "work")
	if out, err := exec.Command("go", "build", "-cover", "-covermode=atomic", "-coverpkg=./...,./testdata/work", "-o", program,
		"./testdata/work").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	small, large := measure(t, program, busyLog(t, few)), measure(t, program, busyLog(t, few*times))
	for i, x := range small {
		y := large[i]
		t.Logf("%-12s most steps %8.0f %8.0f, octets %8.0f %8.0f; all steps %9.0f %9.0f", x.name, x.steps, y.steps, x.octets, y.octets, x.all, y.all)
		// Maps and slabs grow in steps, so octets are a coarse measure. They are for copies, which take only one statement.
		if y.steps > growth*x.steps+1000 || y.octets > growth*x.octets+(4<<20) {
			t.Errorf("%s: one entry does more work in a larger state, most in the chapters %q and %q", x.name, x.chapter, y.chapter)
		}
	}
	sum := func(all []work) (n float64) {
		for _, w := range all {
			n += w.all
		}
		return n
	}
	if x, y := sum(small), sum(large); x == 0 || y > growth*times*x {
		t.Errorf("%.0f steps in all, and %.0f for %d times the state", x, y, times)
	}
}

// work is what the entries of one type did: the most steps and octets of one entry, and the steps of all.
type work struct {
	name, chapter      string // chapter names the part of the workload that contains the entry with the most steps
	steps, octets, all float64
}

func measure(t *testing.T, program string, s *workload) (out []work) {
	var in bytes.Buffer
	errtest.Must(t, gob.NewEncoder(&in).Encode(s.logs))
	cmd := exec.Command(program)
	cmd.Stdin, cmd.Stderr, cmd.Env = &in, t.Output(), append(os.Environ(), "GOCOVERDIR="+t.TempDir())
	printed, err := cmd.Output()
	errtest.Must(t, err)
	lines := bytes.NewReader(printed)
	for i, l := range s.logs {
		var steps, octets float64
		var more bool
		_, err := fmt.Fscan(lines, &steps, &octets, &more)
		errtest.Must(t, err)
		if s.chapters[i] == recomputesBounds {
			continue
		}
		if more && (i+1 == len(s.logs) || s.chapters[i+1] != s.chapters[i]) {
			t.Fatalf("%s: the ticks have left work", s.chapters[i])
		}
		name := Type(l.Data[offType]).String()
		at := slices.IndexFunc(out, func(w work) bool { return w.name == name })
		if at < 0 {
			at, out = len(out), append(out, work{name: name})
		}
		if steps > out[at].steps {
			out[at].chapter = s.chapters[i]
		}
		out[at] = work{name, out[at].chapter, max(out[at].steps, steps), max(out[at].octets, octets), out[at].all + steps}
	}
	return out
}

// recomputesBounds names the chapter of the workload in which a tick recomputes the bounds of pages. The test does not measure this chapter, because that
// work is known to grow with the state (see DESIGN.md).
const recomputesBounds = "bounds"

// workload is a log in chapters.
type workload struct {
	*builder
	size     int
	chapters []string // by entry
	epochs   uint64
}

// chapter adds enough ticks for all work, and names the entries since the last chapter.
func (s *workload) chapter(name string) {
	for range 4 + s.size/50 {
		s.tick(256)
	}
	for len(s.chapters) < len(s.logs) {
		s.chapters = append(s.chapters, name)
	}
}

func (s *workload) resync(source, agent string, changes ...[]Change) {
	s.epochs++
	session := Session{source, ingestv1.AgentEpoch(s.epochs << 16), 1}
	s.add(AppendStatementBegin(nil, session, store.Statement{Agent: agent, Memory: 1, Links: true}))
	for _, all := range changes {
		for part := range slices.Chunk(all, 500) {
			session.Sequence++
			s.changes(session, part...)
		}
	}
	session.Sequence++
	s.add(AppendStatementEnd(nil, session, store.StatementEnd{}))
}

func (s *workload) each(change func(i int) Change) (out []Change) {
	for i := range s.size {
		out = append(out, change(i))
	}
	return out
}

func (s *workload) complete(source uint16, agent string) {
	entry, _ := AppendComplete(nil, 256, []proof.Record{{Source: source, Agent: agent, Complete: s.clock, Sole: true, Runs: true}})
	s.add(entry, nil)
}

// busyLog has every type of entry, in a state with size links and leases of each family. The IPv6 links share a relay, a pool and a name.
func busyLog(t *testing.T, size int) *workload {
	s := &workload{builder: newLog(t), size: size}
	prefix := netip.MustParsePrefix
	links6 := func(block int) []Change {
		return s.each(func(i int) Change {
			c := defineLink(fmt.Sprint(i), fmt.Sprintf("2001:db8:%x:%x::/64", block, i), fmt.Sprint(i), "all")
			c.Link.Pools = []netip.Prefix{prefix("2001:db9::/32")}
			return c
		})
	}
	leases6 := s.each(func(i int) Change {
		c := upsert(i)
		c.Binding.Kind, c.Binding.Prefix, c.Binding.LinkName = binding.PD, prefix(fmt.Sprintf("2001:db9:%x::/56", i)), fmt.Append(nil, i)
		return c
	})
	links4 := s.each(func(i int) Change {
		p := []netip.Prefix{prefix(fmt.Sprintf("10.%d.%d.0/24", i>>8, i&255))}
		return Change{Event: binding.DefineLink, Link: &binding.Link{Label: fmt.Sprint(i), Prefixes: p, Pools: p}}
	})
	leases4 := s.each(func(i int) Change {
		c := Change{Event: binding.Upsert, Binding: binding.Binding{Valid: 3600, Stamp: 17}}
		l := binding.Lease4{Address: netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), 9}), HardwareType: 1, HardwareAddress: fmt.Append(nil, i)}
		l.Fill(&c.Binding, nil)
		return c
	})

	s.settings(testSettings)
	s.add(AppendLevel(nil, MaxLevel-1), nil)
	s.resync("six", "a", links6(1), leases6)
	s.add(AppendLevel(nil, MaxLevel), nil)
	s.resync("four", "old", links4, leases4)
	s.chapter("define")
	s.settings(testSettings)
	s.add(AppendCheckpoint(nil, Checkpoint{Index: 1}), nil)
	s.add(AppendDocument(nil, DocumentPolicy, Document{Version: 1, Data: []byte("policy")}))
	s.add(append(appendEntryHeader(nil, TypeVouch), 2), nil)
	s.resync("six", "a", links6(1), leases6)
	s.chapter("repeat")
	s.resync("six", "a", links6(2), leases6)
	s.chapter("renumber")
	s.resync("six", "a", links6(2)[:1], leases6)
	s.chapter("remove")
	s.resync("four", "new", links4, leases4)
	s.complete(2, "new")
	s.chapter("replace an agent")
	s.clock += 2 * 3600_000
	s.tick(1)
	s.chapters = append(s.chapters, recomputesBounds)
	s.chapter("overdue")
	s.add(AppendForget(nil, "four", store.Forget{Agent: "new"}))
	s.chapter("forget an agent")
	s.add(AppendAwait(nil, s.clock, []uint16{1, 2}), nil)
	s.add(AppendAwait(nil, 0, nil), nil)
	s.add(AppendGrace(nil, time.Minute))
	s.add(AppendEvents(nil), nil)
	s.chapter("expire")
	s.resync("six", "a", links6(1), leases6)
	s.add(AppendForget(nil, "six", store.Forget{}))
	s.chapter("forget all")
	return s
}
