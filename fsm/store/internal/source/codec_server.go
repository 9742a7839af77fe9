package source

import (
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// This is the data that format level 15 adds to the sources in a snapshot. A number after a field is its size in octets. For flags, the value and the
// meaning of each bit follow. Each source, in the order of their numbers, has:
//
//	agents        each, by name: apart until 8, went back at 8, to the memory 4, flags 1: 1 has kept a lease, 2 has listed an older one
//	forgets   1   how many; then each: time 8, flags 1: 1 missing; agent as text

// AppendServers appends the data about the DHCP servers to a snapshot, in the format above. Only the rules from format level 15 on need this data.
func (v *View) AppendServers(b []byte) []byte {
	for i := range v.sources {
		src := &v.sources[i]
		for _, a := range src.Proof.agents {
			b = binary.LittleEndian.AppendUint32(appendTime(appendTime(b, a.apartUntil), a.wentBackAt), a.wentBackTo)
			b = append(b, flagsOf(a.hasKept, a.hasListedOlder))
		}
		b = append(b, byte(len(src.forgets)))
		for _, f := range src.forgets {
			b = appendText(append(appendTime(b, f.at), flagsOf(f.missing)), []byte(f.agent))
		}
	}
	return b
}

// ParseServers reads what AppendServers wrote. Call it after ParseCompleteness. The error wraps record.ErrSnapshot.
func (s *Set) ParseServers(b []byte) error {
	r := &snapshotReader{b: b}
	for _, src := range s.All {
		for i := range src.Proof.agents {
			a := &src.Proof.agents[i]
			a.apartUntil, a.wentBackAt, a.wentBackTo = r.time(), r.time(), binary.LittleEndian.Uint32(r.take(4))
			r.flags(&a.hasKept, &a.hasListedOlder)
		}
		for range r.take(1)[0] {
			f := pendingForget{at: r.time()}
			r.flags(&f.missing)
			f.agent = string(r.text())
			src.forgets = append(src.forgets, f)
		}
	}
	if r.failed || len(r.b) > 0 {
		return fmt.Errorf("%w: servers", record.ErrSnapshot)
	}
	return nil
}
