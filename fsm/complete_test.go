package fsm

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestRecordsThatDoNotFitAreLeftForTheNextEntry(t *testing.T) {
	records := make([]proof.Record, 2000)
	for i := range records {
		records[i] = proof.Record{Source: 1, Agent: strings.Repeat("a", MaxSource)}
	}
	if entry, rest := AppendComplete(nil, 0, records); len(entry) > MaxEntry || len(rest) == 0 || len(rest) == len(records) {
		t.Errorf("an entry of %d octets leaves %d of %d records", len(entry), len(rest), len(records))
	}
}

// TestGoldenOfLevel15 checks two features of format level 15: the endless grace time, and the encoding of a record's state.
func TestGoldenOfLevel15(t *testing.T) {
	for set, want := range map[time.Duration]time.Duration{24 * time.Hour: store.EndlessGrace, time.Hour: time.Hour, 0: 0} {
		f, b := newAtFloor(Config{}), newLog(t)
		apply(t, f, b.add(AppendLevel(nil, 14), nil))
		apply(t, f, b.add(AppendGrace(nil, set)))
		apply(t, f, b.add(AppendLevel(nil, 15), nil))
		v := restore(t, snapshotOf(t, f)).View()
		if v.Release(); v.Grace() != want {
			t.Errorf("a grace time of %v becomes %v", set, v.Grace())
		}
		apply(t, f, b.add(AppendGrace(nil, 24*time.Hour)))
		v = restore(t, snapshotOf(t, f)).View()
		if v.Release(); v.Grace() != 24*time.Hour {
			t.Errorf("24 hours that are set at level 15 become %v", v.Grace())
		}
	}
	record := proof.Record{Source: 1, Agent: "a", Watch: proof.Starting, Unwritten: 0x8fffe, InContact: true}
	entry, _ := AppendComplete(nil, 0, []proof.Record{record})
	payload := entry[entryHeader+1:]
	if want := "\x01\x01a\x00\x80\x00\x81\xfe\xff\x23"; string(payload) != want {
		t.Errorf("the record is written as %x, want %x", payload, want)
	}
	for level, isValid := range map[uint32]bool{14: false, 15: true} {
		c := newCursor(payload)
		if got := c.record(SwitchesAt(level)); (c.err() == nil) != isValid || isValid && !reflect.DeepEqual(got, record) {
			t.Errorf("level %d reads %+v: %v", level, got, c.err())
		}
	}
}
