package upstream

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// spoilt is the OPTION_CLIENT_DATA of a client, with an address that is too short; without DUID where that is empty.
func spoilt(duid string) dhcpv6.Options {
	var who []byte
	if duid != "" {
		who = leasequerytest.Opt(leasequerytest.OptClientID, []byte(duid))
	}
	return leasequerytest.Opt(leasequerytest.OptClientData, who, leasequerytest.Opt(leasequerytest.OptCLT, leasequerytest.U32(1)),
		leasequerytest.Opt(leasequerytest.OptIAAddr, []byte{1, 2, 3}))
}

// answerWith is a script of one answer with a client, and then with one that cannot be read.
func answerWith(at uint32, good, bad dhcpv6.Options) script {
	return func(p *peer) {
		_ = p.want(dhcpv6.MessageLeasequery) && p.reply(base(at), good) && p.data(base(at), bad) && p.done(base(at))
	}
}

// A client that cannot be read has not gone: what is known of it stays, and where it is not known whose data that was, everything does. One
// of which nothing was known costs only itself.
func TestClientsThatCannotBeReadAreNotRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		granted := func(duid string, a netip.Addr, ago int) requestor.Client {
			return with(of(duid, uint32(ago)), a, 500_000-ago, 900_000-ago)
		}
		c := func(at int) *requestor.Client { return new(granted("c", na, at)) }
		stage := newStage(t, map[string][]script{"a": {answer(100, *c(100), granted("d", nb, 120), granted("e", far, 120))}})
		config := twoRelays
		config.RelayIDs, config.Every = config.RelayIDs[:1], 10*time.Minute
		s, m := stage.source(config, "a"), newModel(t)
		ctx := run(t, s, m)
		m.until(ctx, "the first statement is whole", func() bool { return m.has(na, nb, far) && m.ends() == 1 })
		ends := 1
		play := func(what string, x script, sweeps bool, left ...any) {
			t.Helper()
			stage.add("a", x)
			for stage.left() > 0 {
				<-time.After(time.Minute)
			}
			<-time.After(time.Second)
			synctest.Wait()
			m.mu.Lock()
			defer m.mu.Unlock()
			trouble := strings.Contains(s.Condition().Trouble, "cannot be read")
			if sweeps {
				ends++
			}
			if len(m.held) != len(left) || m.ends() != ends || trouble == sweeps {
				t.Errorf("%s: %d bindings, %d statements, trouble %q; want %d, %d; stated %q", what, len(m.held), m.ends(), s.Condition().Trouble, len(left), ends, m.lines)
			}
		}
		play("one that is known", answerWith(700, holds(c(700)), spoilt("d")), false, na, nb, far)
		play("nobody knows whose", answerWith(1300, holds(c(1300)), spoilt("")), false, na, nb, far)
		play("one that is not known", answerWith(1900, holds(c(1900)), spoilt("z")), true, na)
		play("it is known again", answer(2500, *c(2500), granted("d", nb, 2520)), true, na, nb)
		play("all is well", answer(3100, *c(3100)), true, na)
		if n := s.Condition().Refused; n != 3 {
			t.Errorf("%d refused, want 3", n)
		}
	})
}

// A client that cannot be read in any answer is still one client, and says nothing about the others.
func TestAClientThatCannotBeReadCountsOnce(t *testing.T) {
	var u unreadableClients
	for range maxUnread + 1 {
		u.add([]byte("c"))
	}
	if !u.mayBe([]byte("c"), 0) || u.mayBe([]byte("d"), 0) || u.count != 1 {
		t.Errorf("%d clients, of whom it is not known who: %v", u.count, u.hasUnknown)
	}
}

// TestAClientThatCannotBeReadAfterARestart may be one that the cluster knows from before: nothing is removed until one statement could be read.
func TestAClientThatCannotBeReadAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, e := with(of("c", 0), na, 500_000, 900_000), with(of("e", 700), far, 500_000, 900_000)
		stage := newStage(t, map[string][]script{"a": {answerWith(100, holds(&c), spoilt("d"))}})
		config := twoRelays
		config.RelayIDs, config.Every = config.RelayIDs[:1], 10*time.Minute
		s, m := stage.source(config, "a"), newModel(t)
		m.held[keyOf(netip.PrefixFrom(nb, 128), false)] = held{duid: "d"}
		m.held[keyOf(netip.PrefixFrom(far, 128), false)] = held{duid: "e", stamp: epoch2000 + noon}
		ctx := run(t, s, m)
		m.until(ctx, "the first answer was told", func() bool { return len(m.held) == 3 })
		<-time.After(time.Minute)
		synctest.Wait()
		if got := s.Condition().Trouble; !m.has(na, nb, far) || m.ends() > 0 || !strings.Contains(got, "cannot be read") {
			t.Errorf("trouble %q, stated %q", got, m.lines)
		}
		stage.add("a", answer(700, c, e))
		m.until(ctx, "all could be read", func() bool { return m.has(na, far) && m.ends() == 1 })
	})
}
