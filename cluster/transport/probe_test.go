package transport

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"
)

func TestStatusOctets(t *testing.T) {
	s := Status{Term: 7, Lost: true, MayStand: true, LastTerm: 6, LastIndex: 0x0102}
	const want = "\x00\x01\x01" + "\x00\x00\x00\x00\x00\x00\x00\x07" + "\x00\x00\x00\x00\x00\x00\x00\x06" + "\x00\x00\x00\x00\x00\x00\x01\x02"
	got := s.append(nil)
	if string(got) != want || parseStatus((*[statusOctets]byte)(got)) != s {
		t.Errorf("%x, want %x", got, want)
	}
}

// Probes are answered although nobody reads Raft's messages, as when the main loop waits for the disk.
func TestProbe(t *testing.T) {
	c := nodeCredentials(t, "a", "b")
	for name, pair := range map[string][2]*Transport{
		"clear text": {newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")},
		"TLS":        {newSecureTransport(t, "a", c[0]), newSecureTransport(t, "b", c[1])},
	} {
		from, to := pair[0], pair[1]
		want := Status{Term: 7, Leads: true}
		to.AnswerProbes(func() Status { return want })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		answers := 0
		err := from.Probe(ctx, "b", to.LocalAddr(), time.Millisecond, func(got Status) {
			if got != want {
				t.Errorf("%s: %+v, want %+v", name, got, want)
			}
			if answers++; answers == 3 {
				cancel()
			}
		})
		if cancel(); err == nil || answers < 3 {
			t.Errorf("%s: %d answers, then %v", name, answers, err)
		}
	}
}

// A connection that is closed is noticed without another probe.
func TestProbeNoticesTheEnd(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	to.AnswerProbes(func() Status { return Status{} })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.Probe(ctx, "b", to.LocalAddr(), time.Hour, func(Status) { to.HangUp() }); !errors.Is(err, io.EOF) {
		t.Errorf("%v, want EOF", err)
	}
}
