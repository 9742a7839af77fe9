package feed

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func hostLease(host byte) *ingestv1.Change {
	return &ingestv1.Change{Change: &ingestv1.Change_Upsert4{Upsert4: &ingestv1.Lease4{Address: []byte{192, 0, 2, host},
		HardwareAddress: []byte{2, 0, 0, 0, 0, host}, ClientId: []byte{0, host}, Valid: 3600}}}
}

// It goes through the fields of the messages, so that a new field cannot be forgotten.
func TestRenewalChangesNothingButTimes(t *testing.T) {
	six, four := leaseOf(1), hostLease(1)
	for part, c := range map[proto.Message]*ingestv1.Change{six.GetUpsert(): six, six.GetUpsert().GetRelays()[0]: six, four.GetUpsert4(): four} {
		m := part.ProtoReflect()
		for i := range m.Descriptor().Fields().Len() {
			var sent sentLeases
			now := time.Now()
			sent.note(c, now)
			f := m.Descriptor().Fields().Get(i)
			switch v := m.Get(f).Interface().(type) {
			case []byte:
				m.Set(f, protoreflect.ValueOf(append(v, 1)))
			case string:
				m.Set(f, protoreflect.ValueOf(v+"1"))
			case uint32:
				m.Set(f, protoreflect.ValueOf(v+1))
			case int64:
				m.Set(f, protoreflect.ValueOf(v+1))
			case protoreflect.EnumNumber:
				m.Set(f, protoreflect.ValueOf(v+1))
			case protoreflect.List:
				v.AppendMutable()
			}
			if got := sent.note(c, now.Add(time.Minute)); got != slices.Contains([]protoreflect.Name{"valid", "age_ms", "stamp"}, f.Name()) {
				t.Errorf("another %s is a renewal: %v", f.FullName(), got)
			}
		}
	}
}

func TestOnlyAnEarlyExtensionIsARenewal(t *testing.T) {
	lease, shorter := hostLease(1), hostLease(1)
	shorter.GetUpsert4().Valid = 600
	end := &ingestv1.Change{Change: &ingestv1.Change_End4{End4: &ingestv1.End4{Address: []byte{192, 0, 2, 1}}}}
	var sent sentLeases
	now := time.Now()
	for _, step := range []struct {
		name    string
		after   time.Duration
		change  *ingestv1.Change
		renewal bool
	}{
		{"a new lease", 0, lease, false},
		{"the same again", 0, lease, true},
		{"a renewal", 30 * time.Minute, lease, true},
		{"a renewal in the last second", time.Hour - time.Second, lease, false},
		{"a lease that had run out", 2 * time.Hour, lease, false},
		{"a shorter lease", time.Minute, shorter, false},
		{"an end", 0, end, false},
		{"a lease that had ended", 0, lease, false},
	} {
		if now = now.Add(step.after); sent.note(step.change, now) != step.renewal {
			t.Errorf("%s is a renewal: %v", step.name, !step.renewal)
		}
	}
	if n := testing.AllocsPerRun(100, func() { sent.note(lease, now) }); n > 0 {
		t.Errorf("%v allocations for a renewal", n)
	}
}

func TestLeasesThatHaveRunOutAreForgotten(t *testing.T) {
	var sent sentLeases
	for i := range 10_000 {
		sent.note(leaseOf(i), time.Unix(60*int64(i), 0))
	}
	if len(sent.byAddress) > 2*60+1 {
		t.Errorf("%d leases are kept, and 60 are in force", len(sent.byAddress))
	}
}
