package revocation_test

import (
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/revocation"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func issue(names ...string) *x509.Certificate {
	ca, _, err := authority.New("test", time.Hour)
	pair := must(must(ca, err).Issue(authority.Order{Usage: authority.Member, Names: names, Valid: time.Hour}))
	return must(certificate.Parse(pair.Certificate))[0]
}

func storeOf(t *testing.T, list ...revocation.Entry) *revocation.Store {
	t.Helper()
	s := must(revocation.Open(t.TempDir(), func() {}))
	errtest.Must(t, s.Take(revocation.Copy{Version: 1, Entries: must(revocation.Decode(must(revocation.List(list).Encode())))}))
	return s
}

// TestNameRevokesWhatWasIssuedUntilThen: certificates begin an hour before they are issued, which must not revoke the next one.
func TestNameRevokesWhatWasIssuedUntilThen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const uri = "leasehold://isp/operator/alice"
		old := issue(uri)
		<-time.After(time.Millisecond)
		s := storeOf(t, must(revocation.OfHolder("", "alice", time.Now())))
		renewed := issue(uri)
		foreign := *renewed
		foreign.SerialNumber = big.NewInt(7) // it counts as issued when it begins
		for c, want := range map[*x509.Certificate]bool{old: true, renewed: false, &foreign: true} {
			if err := s.Check(c, ""); errors.Is(err, certificate.ErrRevoked) != want {
				t.Errorf("issued %v: %v, want revoked: %v", certificate.Issued(c), err, want)
			}
		}
	})
}

func TestWhomAnEntryCovers(t *testing.T) {
	node, relay := issue("leasehold://isp/node/n1", "vip.example.net"), issue("bng-1.example.net", "2001:db8::7")
	later := time.Now().Add(time.Minute)
	for _, c := range []struct {
		role, name  string
		node, relay bool
	}{
		{"", "n1", true, false},
		{"node", "n1", true, false},
		{"feeder", "n1", false, false},
		{"", "vip.example.net", false, false},
		{"", "BNG-1.example.net.", false, true},
		{"relay", "2001:db8:0::7", false, true},
		{"node", "bng-1.example.net", false, false},
	} {
		s := storeOf(t, must(revocation.OfHolder(c.role, c.name, later)))
		if n, r := s.Check(node, "node") != nil, s.Check(relay, revocation.Relay) != nil; n != c.node || r != c.relay {
			t.Errorf("%s/%s covers the node: %v, the relay: %v", c.role, c.name, n, r)
		}
	}
	s := storeOf(t, must(revocation.OfCertificate(node)))
	resigned := *node
	resigned.Raw, resigned.Signature = nil, nil
	if s.Check(node, "") == nil || s.Check(&resigned, "") == nil || s.Check(issue("leasehold://isp/node/n1"), "") != nil {
		t.Error("an entry of one certificate must cover it whatever its signature is, and no other")
	}
}

func TestBadNames(t *testing.T) {
	for _, c := range [][2]string{{"", ""}, {"admin", "a"}, {"", "a\x1b[2J"}, {"", "\xff"}, {"", strings.Repeat("a", 256)}} {
		if _, err := revocation.OfHolder(c[0], c[1], time.Now()); err == nil {
			t.Errorf("%q is accepted", c)
		}
	}
}

func TestTakingBackKeepsEarlierRevocations(t *testing.T) {
	now := time.Now()
	file := must(revocation.OfCertificate(issue("leasehold://isp/operator/bob")))
	lost, mistake := must(revocation.OfHolder("operator", "bob", now.Add(-time.Hour))), must(revocation.OfHolder("", "bob", now))
	var l revocation.List
	for _, e := range []revocation.Entry{lost, mistake, file, file, mistake} {
		l = must(l.With(e))
	}
	if left, _, _ := l.Without(mistake); !slices.Equal(left, revocation.List{lost, file}) {
		t.Errorf("by name: %v", left)
	}
	if left, _, _ := l.Without(revocation.Entry{Name: strings.ToLower(file.Serial)}); !slices.Equal(left, revocation.List{lost, mistake}) {
		t.Errorf("by serial number: %v", left)
	}
	if _, removed, ok := l.Without(revocation.Entry{Name: "alice"}); ok {
		t.Errorf("alice removes %v", removed)
	}
}

func TestFullListDropsOnlyWhatHasEnded(t *testing.T) {
	now := time.Now()
	var l revocation.List
	for i := range revocation.MaxEntries {
		l = append(l, revocation.Entry{Digest: fmt.Sprint(i), NotAfter: now.Add(time.Hour)})
	}
	next := revocation.Entry{Name: "bob", Time: now}
	if _, err := l.With(next); !errors.Is(err, revocation.ErrFull) {
		t.Errorf("a full list: %v", err)
	}
	l[7].NotAfter = now.Add(-time.Hour)
	if got := must(l.With(next)); !slices.Equal(got, slices.Concat(l[:7], l[8:], revocation.List{next})) {
		t.Errorf("%d entries, want all but the one that has ended", len(got))
	}
}

func TestStoreKeepsTheNewestCopy(t *testing.T) {
	dir, c, changes := t.TempDir(), issue("bng-1"), 0
	take := func(s *revocation.Store, next revocation.Copy, wantRevoked bool) {
		t.Helper()
		if err := s.Take(next); err != nil || (s.Check(c, "") != nil) != wantRevoked {
			t.Fatalf("after %+v: error %v; want revoked: %v", next, err, wantRevoked)
		}
	}
	open := func() *revocation.Store { return must(revocation.Open(dir, func() { changes++ })) }
	take(open(), revocation.Copy{Version: 5, ChangedMS: 50, Entries: revocation.List{must(revocation.OfCertificate(c))}}, true)
	restarted := open()
	take(restarted, revocation.Copy{Version: 4, ChangedMS: 40}, true)  // replayed
	take(restarted, revocation.Copy{Version: 5, ChangedMS: 60}, false) // of a recovered cluster
	if changes != 2 {
		t.Errorf("%d changes were reported, want 2", changes)
	}
	path := filepath.Join(dir, revocation.File)
	errtest.Must(t, os.Truncate(path, 9))
	if _, err := revocation.Open(dir, nil); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("a damaged file: %v", err)
	}
}

func TestAssumedListIsNotKept(t *testing.T) {
	s, c := storeOf(t), issue("bng-1")
	s.Assume(revocation.Copy{Version: 2, Entries: revocation.List{must(revocation.OfCertificate(c))}})
	if s.Check(c, revocation.Relay) == nil || s.Current().Version != 1 {
		t.Errorf("the relay is let in, or the list to save and pass on is %+v", s.Current())
	}
	s.Assume(revocation.Copy{})
	errtest.Must(t, s.Check(c, revocation.Relay))
}
