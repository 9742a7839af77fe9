package ingestv1

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// fill sets every field of a message to something that is not zero, except fields that are messages.
func fill(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		n := i + 200
		switch f.Kind() {
		case protoreflect.BytesKind:
			m.Set(f, protoreflect.ValueOfBytes(bytes.Repeat([]byte{byte(n)}, n)))
		case protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString("link ä"))
		case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
			m.Set(f, protoreflect.ValueOfUint32(uint32(n)))
		case protoreflect.Sint64Kind:
			m.Set(f, protoreflect.ValueOfInt64(-int64(n)))
		case protoreflect.EnumKind:
			m.Set(f, protoreflect.ValueOfEnum(2))
		}
	}
}

func upsert(l *Lease) *Change { return &Change{Change: &Change_Upsert{Upsert: l}} }

// testLeases are leases with every field, with none, and with some.
func testLeases() []*Lease {
	full := &Lease{Relays: []*RelayLevel{{}, {}, {}}}
	fill(full.ProtoReflect())
	fill(full.Relays[0].ProtoReflect())
	fill(full.Relays[2].ProtoReflect())
	return []*Lease{full, {}, {Kind: -1, Valid: 1<<32 - 1, Iaid: 1<<32 - 1, AgeMs: -1 << 63}, {Relays: []*RelayLevel{{HopCount: 1}}, LinkName: "7"}}
}

func marshal(t testing.TB, m proto.Message) []byte {
	t.Helper()
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	errtest.Must(t, err)
	return b
}

// TestLeaseOctets compares the hand-written encoding with the generated code. It fails for a new field in ingest.proto.
func TestLeaseOctets(t *testing.T) {
	var r LeaseReader
	for i, l := range testLeases() {
		want := marshal(t, upsert(l))
		if got := AppendUpsert([]byte("before"), l); string(got) != "before"+string(want) || UpsertSize(l) != len(want) {
			t.Errorf("lease %d: %x, size %d, want %x", i, got, UpsertSize(l), want)
		}
		if got := r.Read(want); got == nil || !proto.Equal(got, l) {
			t.Errorf("lease %d is read as %v, want %v", i, got, l)
		}
	}
}

func TestLease4Octets(t *testing.T) {
	var r LeaseReader
	full := new(Lease4)
	fill(full.ProtoReflect())
	for i, l := range []*Lease4{full, {}, {Valid: 1<<32 - 1, AgeMs: -1 << 63}} {
		want := marshal(t, &Change{Change: &Change_Upsert4{Upsert4: l}})
		if got := AppendUpsert4([]byte("before"), l); string(got) != "before"+string(want) || Upsert4Size(l) != len(want) {
			t.Errorf("lease %d: %x, size %d, want %x", i, got, Upsert4Size(l), want)
		}
		if got := r.Read4(want); got == nil || !proto.Equal(got, l) || r.Read(want) != nil {
			t.Errorf("lease %d is read as %v, want %v", i, got, l)
		}
		for n := range want {
			if got := r.Read4(want[:n]); got != nil {
				t.Fatalf("the first %d of %d octets are read as %v", n, len(want), got)
			}
		}
	}
}

// checkRead verifies that what is read is what the generated code reads.
func checkRead(t *testing.T, r *LeaseReader, change []byte) {
	t.Helper()
	if got, want := r.Read4(change), new(Change); got != nil && (proto.Unmarshal(change, want) != nil || !proto.Equal(got, want.GetUpsert4())) {
		t.Errorf("%x is read as %v, want %v", change, got, want)
	}
	got := r.Read(change)
	if got == nil {
		return
	}
	want := new(Change)
	if err := proto.Unmarshal(change, want); err != nil || !proto.Equal(upsert(got), want) {
		t.Errorf("%x is read as %v, want %v, %v", change, got, want, err)
	}
}

func TestLeaseThatIsCutOrStrange(t *testing.T) {
	var r LeaseReader
	whole := marshal(t, upsert(testLeases()[0]))
	for n := range whole {
		if got := r.Read(whole[:n]); got != nil {
			t.Fatalf("the first %d of %d octets are read as %v", n, len(whole), got)
		}
		checkRead(t, &r, append([]byte{tagUpsert, byte(min(n, 127))}, whole[3:3+min(n, 127)]...)) // the length is right
	}
	for name, change := range map[string][]byte{
		"another change":  marshal(t, &Change{Change: &Change_End{End: &End{}}}),
		"two changes":     append(bytes.Clone(whole), whole...),
		"no UTF-8":        {tagUpsert, 3, tagLinkName, 1, 0xff},
		"a new field":     {tagUpsert, 2, 15 << 3, 1},
		"a field of two":  {tagUpsert, 3, 0x80, 1, 1},
		"relay too long":  {tagUpsert, 3, tagRelays, 9, 0},
		"relay new field": {tagUpsert, 4, tagRelays, 2, 9 << 3, 0},
	} {
		if got := r.Read(change); got != nil {
			t.Errorf("%s: read as %v", name, got)
		}
	}
}

// TestRelaysThatAreKept: a reader lives as long as its session, and so does the memory that one unusual lease made it keep.
func TestRelaysThatAreKept(t *testing.T) {
	var r LeaseReader
	for _, n := range []int{maxRelays, 100_000} {
		l := &Lease{Relays: make([]*RelayLevel, n)}
		for i := range l.Relays {
			l.Relays[i] = new(RelayLevel)
		}
		if got := r.Read(marshal(t, upsert(l))); (got != nil) != (n == maxRelays) {
			t.Errorf("a lease with %d relays is read as one with %d", n, len(got.GetRelays()))
		}
	}
	if len(r.relays) > maxRelays {
		t.Errorf("room for %d relays is kept, want at most %d", len(r.relays), maxRelays)
	}
}

func FuzzLease(f *testing.F) {
	for _, l := range testLeases() {
		f.Add(marshal(f, upsert(l)))
	}
	f.Add(AppendUpsert4(nil, &Lease4{Address: []byte{192, 0, 2, 1}, Valid: 60, Stamp: 9, LinkName: "7"}))
	f.Fuzz(func(t *testing.T, change []byte) {
		var r LeaseReader
		checkRead(t, &r, change)
		checkRead(t, &r, change)
	})
}

func benchmarkLease() *Lease {
	return &Lease{Address: make([]byte, 16), PrefixLength: 128, Duid: make([]byte, 14), Iaid: 7, Preferred: 43200, Valid: 86400, AgeMs: 100000, Stamp: 9,
		Relays: []*RelayLevel{{LinkAddress: make([]byte, 16), PeerAddress: make([]byte, 16), Options: make([]byte, 53)}}}
}

func BenchmarkLease(b *testing.B) {
	l := benchmarkLease()
	change := marshal(b, upsert(l))
	var r LeaseReader
	var dst []byte
	b.Run("append", func(b *testing.B) {
		for b.Loop() {
			dst = AppendUpsert(dst[:0], l)
		}
	})
	b.Run("append generated", func(b *testing.B) {
		c := upsert(l)
		for b.Loop() {
			_ = proto.Size(c)
			dst, _ = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(dst[:0], c)
		}
	})
	b.Run("read", func(b *testing.B) {
		for b.Loop() {
			r.Read(change)
		}
	})
	b.Run("read generated", func(b *testing.B) {
		for b.Loop() {
			_ = proto.Unmarshal(change, new(Change))
		}
	})
}
