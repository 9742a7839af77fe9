package bulk

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/internal/test/worldtest"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

func TestPartialAnswersOnOneConnection(t *testing.T) {
	w := dialWire(t, serveState(t, worldtest.Alone{World: many(t, 5000, 0).World}, Config{}, leasequery.Config{}).addr)
	end := opt(optStatus, u16(stTerminated), []byte(wording.PartialAnswer))
	w.send(lqMsg(1, lq(qLink, "3fff::1")), lqMsg(2, lq(qLink, "2001:db8:ffff::1")))
	w.expect(answerOK(1, end)) // not NotConfigured, and it does not end the other answer
	if first := w.next(); !bytes.Contains(first, opt(optStatus, u16(0), []byte(wording.PartialAnswer))) {
		t.Errorf("the first message does not say that the answer is partial:\n%s", dump(first))
	}
	for i := 1; i < 5000; i++ {
		if w.next()[2] == msgDone {
			t.Fatalf("the answer ends after %d clients", i)
		}
	}
	w.expect(msg(msgDone, 2, end))
	w.expectEnd()
}

func TestPartialAnswersThatEndWithSuccess(t *testing.T) {
	state, log := newWorld(), querylog.New()
	state.put(t, lease(binding.NA, "2001:db8:1::a", "client", nil))
	w := dialWire(t, serveState(t, worldtest.Alone{World: state.World, EndsWithSuccess: true}, Config{Queries: log}, leasequery.Config{}).addr)
	mark := opt(optStatus, u16(0), []byte(wording.PartialAnswer))
	w.send(lqMsg(1, lq(qLink, "2001:db8:1::1")))
	w.expect(answerOK(1, mark, client("client", 100, leased("2001:db8:1::a"))), msg(msgDone, 1, mark))
	w.send(lqMsg(2, lq(qLink, "3fff::1")))
	w.expect(answerOK(2, mark))
	w.expectEnd()
	waittest.Until(t, "the answers are recorded", func() bool { return len(log.Records(false)) == 1 })
	for _, o := range log.Records(false)[0].Outcomes {
		if o.End != querylog.CutOff || o.Reason != wording.PartialAnswer {
			t.Errorf("doctor would not list %+v", o)
		}
	}
}

// afterOutage is a state whose agents have not delivered before it has a lease.
type afterOutage struct {
	*world
	asked atomic.Bool
}

func (s *afterOutage) ExpectsLeases(v binding.View) bool {
	s.asked.Store(true)
	return v.Index() == 0
}

func TestFirstAnswerWaitsForTheAgents(t *testing.T) {
	state := &afterOutage{world: newWorld()}
	w := dialWire(t, serveState(t, state, Config{}, leasequery.Config{}).addr)
	w.send(lqMsg(1, lq(qLink, "2001:db8:1::1")))
	waittest.Until(t, "the query has seen the state without the lease", state.asked.Load)
	state.put(t, lease(binding.NA, "2001:db8:1::a", "client", nil))
	w.expect(answerOK(1, client("client", 100, leased("2001:db8:1::a"))), done(1))
}

func TestStartingServerRemembersWhomItTurnedAway(t *testing.T) {
	log := querylog.New()
	dialWire(t, serve(t, newWorld(), Config{Answering: make(chan struct{}), Queries: log}).addr).expectEnd()
	if r := log.Records(false); len(r) != 1 || r[0].Outcomes[0].End != querylog.CutOff {
		t.Errorf("the log has %+v", r)
	}
}

// losingMajority is a state whose node finds that it is alone.
type losingMajority struct {
	*moving
	alone atomic.Bool
}

func (s *losingMajority) ViewAlone() partial.View {
	if !s.alone.Load() {
		return nil
	}
	return worldtest.AloneView{View: s.store.View()}
}

func TestSubscribersLeaveALoneNodeDespiteALongStaleness(t *testing.T) {
	state := &losingMajority{moving: activeHouse(t)}
	s := serveState(t, state, inClear(), leasequery.Config{MaxStaleness: time.Hour})
	w := dialWire(t, s.addr)
	w.send(subscribe(1))
	w.expect(subscribed(1, base(0)))
	state.alone.Store(true)
	w.expectDone(1, stTerminated, base(0))
	w = dialWire(t, s.addr)
	w.send(subscribe(2))
	w.expectText(subscribed(2, base(0)), stTerminated)
}
