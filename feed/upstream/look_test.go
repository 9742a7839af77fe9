package upstream

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestQueriesProveTheirBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := with(of("c", 0), na, 5000, 9000)
		slow := func(p *peer) { <-time.After(5 * time.Second); answer(100, c)(p) }
		s, m := newStage(t, map[string][]script{"a": {slow, func(p *peer) { p.clients(400, c) }}}).source(Config{RelayIDs: oneActive.RelayIDs}, "a"), newModel(t)
		began, ctx := time.Now(), run(t, s, m)
		if synctest.Wait(); !s.Look(ctx, nil).Began.IsZero() {
			t.Error("a proof before the first answer")
		}
		for _, wait := range []time.Duration{time.Minute, time.Hour} { // the second answer breaks off, and then the server is gone
			<-time.After(wait)
			if p := s.Look(ctx, nil); !p.Began.Equal(began) {
				t.Errorf("after %v: %+v, want %v", wait, p, began)
			}
		}
	})
}

func TestASubscriptionProvesItsNewestMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cut := make(chan struct{})
		stage := newStage(t, map[string][]script{"a": {subscription(0, 100, wait(cut)), answer(101, with(of("c", 0), na, 5000, 9000))}})
		s := stage.source(oneActive, "a")
		ctx := run(t, s, newModel(t))
		<-time.After(10*time.Minute + 30*time.Second)
		p := s.Look(ctx, nil)
		if age := time.Since(p.Began); age < 30*time.Second || age > 35*time.Second {
			t.Errorf("30 s after an idle message, the proof is %v old: %+v", age, s.Condition())
		}
		close(cut)
		<-time.After(10 * time.Minute)
		if later := s.Look(ctx, nil); !later.Began.Equal(p.Began) {
			t.Errorf("without a server: %+v, before %+v", later, p)
		}
	})
}
