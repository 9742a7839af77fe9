package membership

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// keys are keys for tests: each is made of one number.
func keys(numbers ...byte) (out [][]byte) {
	for _, n := range numbers {
		out = append(out, bytes.Repeat([]byte{n}, 32))
	}
	return out
}

// TestMemberlistReadsWhatIsSealed lets a node find one whose gossip memberlist itself seals, and the other way round.
func TestMemberlistReadsWhatIsSealed(t *testing.T) {
	a := start(t, Peer{ID: "a"}, Config{Encryption: Encryption{Keys: keys(1), Seal: true}})
	old := released(t, "old", keys(1)[0])
	if _, err := old.Join([]string{a.Addr()}); err != nil {
		t.Fatal(err)
	}
	b := start(t, Peer{ID: "b"}, Config{Encryption: Encryption{Keys: keys(2, 1), Seal: true}, Join: []string{old.LocalNode().Address()}})
	errtest.Must(t, b.SetEncryption(Encryption{Keys: keys(1), Seal: true}))
	waittest.Until(t, "all find each other", func() bool { return len(a.Peers()) == 2 && len(b.Peers()) == 2 && old.NumMembers() == 3 })
	to, err := net.ResolveUDPAddr("udp", a.Addr())
	errtest.Must(t, err)
	if _, err := old.Ping("a", to); err != nil {
		t.Errorf("packets are not read: %v", err)
	}
	if a.Dropped() != 0 {
		t.Errorf("%d sound messages were dropped", a.Dropped())
	}
}

func TestEncryptionMustMakeSense(t *testing.T) {
	a := start(t, Peer{ID: "a"}, Config{Encryption: Encryption{Keys: keys(1), Seal: true}})
	before := a.ring.Load()
	for _, bad := range []Encryption{{Seal: true}, {Keys: keys(1)}, {Keys: [][]byte{make([]byte, 20)}, Seal: true}} {
		if err := a.SetEncryption(bad); err == nil || a.ring.Load() != before {
			t.Errorf("keys of %d, seal %v, take clear %v: %v", len(bad.Keys), bad.Seal, bad.TakeClear, err)
		}
	}
}

// TestSealedMessagesAreWhole changes and cuts sealed messages, and seals harmful ones.
func TestSealedMessagesAreWhole(t *testing.T) {
	r, err := newRing("test", Encryption{Keys: keys(2, 1), Seal: true})
	errtest.Must(t, err)
	sound := states(t, "a", versions)
	stream, packet := labelled(r.sealStream(sound)), r.sealPacket(labelled(aliveMessage(t, "a", versions)))
	read := func(b []byte) ([]byte, error) {
		m, _, err := r.readStream(bytes.NewReader(b))
		if err != nil {
			return nil, err
		}
		return io.ReadAll(m)
	}
	if got, err := read(stream); err != nil || !bytes.Equal(got, labelled(sound)) {
		t.Errorf("a sealed stream is read as %x, %v", got, err)
	}
	if got, sealed, err := r.readPacket(packet); err != nil || !sealed || !bytes.Equal(got, labelled(aliveMessage(t, "a", versions))) {
		t.Errorf("a sealed packet is read as %x, %v", got, err)
	}
	for what, whole := range map[string][]byte{"stream": stream, "packet": packet} {
		for i := range whole {
			changed := bytes.Clone(whole)
			changed[i] ^= 1
			for _, b := range [][]byte{whole[:i], changed} {
				var err error
				if what == "stream" {
					_, err = read(b)
				} else {
					_, _, err = r.readPacket(b)
				}
				if another := i >= 2 && i <= 5 && len(b) == len(whole); err == nil && !another { // memberlist refuses another label
					t.Errorf("%s is read though octet %d is changed or missing", what, i)
				}
			}
		}
	}
	for what, b := range harmful(t) {
		if _, err := read(r.sealStream(b)); err == nil {
			t.Errorf("%s is read because it is sealed", what)
		}
	}
	if _, _, err := r.readPacket(r.sealPacket(compressed(t, nil))); err == nil {
		t.Error("a compressed packet is read because it is sealed")
	}
}
