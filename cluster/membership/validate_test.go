package membership

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// encode is a message as memberlist writes it: its kind, then the values.
func encode(tb testing.TB, kind byte, values ...any) []byte {
	tb.Helper()
	b := bytes.NewBuffer([]byte{kind})
	e := codec.NewEncoder(b, &codec.MsgpackHandle{})
	for _, v := range values {
		errtest.Must(tb, e.Encode(v))
	}
	return b.Bytes()
}

func compressed(tb testing.TB, b []byte) []byte {
	tb.Helper()
	var packed bytes.Buffer
	w := lzw.NewWriter(&packed, lzw.LSB, 8)
	if _, err := w.Write(b); err != nil {
		tb.Fatal(err)
	}
	errtest.Must(tb, w.Close())
	return encode(tb, compressedMessage, struct {
		Algo uint8
		Buf  []byte
	}{0, packed.Bytes()})
}

func compound(parts ...[]byte) []byte {
	b := []byte{compoundMessage, byte(len(parts))}
	for _, p := range parts {
		b = binary.BigEndian.AppendUint16(b, uint16(len(p)))
	}
	return slices.Concat(b, slices.Concat(parts...))
}

func checksummed(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{checksumHeader}, crc32.ChecksumIEEE(b)), b...)
}

func labelled(b []byte) []byte { return append([]byte{labelHeader, 4, 't', 'e', 's', 't'}, b...) }

// aliveMessage announces a node that speaks so many versions. Its address is of this machine, and nobody is there.
func aliveMessage(tb testing.TB, id string, versions int) []byte {
	const kind = 4
	return encode(tb, kind, struct {
		Incarnation uint32
		Node        string
		Addr        []byte
		Port        uint16
		Meta, Vsn   []byte
	}{1, id, []byte{127, 0, 0, 1}, 1, []byte(`{}`), []byte{1, 5, 2, 0, 0, 0}[:versions]})
}

// states is a push/pull message about one node that speaks so many versions.
func states(tb testing.TB, id string, versions int) []byte {
	return encode(tb, pushPullMessage, pushPullHeader{Nodes: 1, Join: true},
		pushNodeState{Name: id, Addr: []byte{127, 0, 0, 1}, Port: 1, Meta: []byte(`{}`), Incarnation: 1, Vsn: []byte{1, 5, 2, 0, 0, 0}[:versions]})
}

// still is a transport that sends nothing: a message that names an address never leads memberlist there.
type still struct {
	packets chan *memberlist.Packet
	streams chan net.Conn
	answer  []byte // what whoever is called says
}

func (s *still) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 1, nil
}
func (s *still) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }
func (s *still) WriteToAddress([]byte, memberlist.Address) (time.Time, error) {
	return time.Now(), nil
}
func (s *still) PacketCh() <-chan *memberlist.Packet { return s.packets }
func (s *still) StreamCh() <-chan net.Conn           { return s.streams }
func (s *still) Shutdown() error                     { return nil }
func (s *still) DialTimeout(string, time.Duration) (net.Conn, error) {
	return say(s.answer), nil
}
func (s *still) DialAddressTimeout(memberlist.Address, time.Duration) (net.Conn, error) {
	return say(s.answer), nil
}

// sayer is a connection whose other side says one thing and listens to nothing.
type sayer struct {
	net.Conn
	said   io.Reader
	closed chan struct{}
}

func say(b []byte) *sayer { return &sayer{said: bytes.NewReader(b), closed: make(chan struct{})} }

func (s *sayer) Read(b []byte) (int, error)  { return s.said.Read(b) }
func (s *sayer) Write(b []byte) (int, error) { return len(b), nil }
func (s *sayer) Close() error                { close(s.closed); return nil }
func (s *sayer) SetDeadline(time.Time) error { return nil }
func (s *sayer) RemoteAddr() net.Addr        { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

// guarded is memberlist behind a guard and a still transport.
type guarded struct {
	*Gossip
	*still
	list *memberlist.Memberlist
}

func newGuarded(tb testing.TB, e Encryption) guarded {
	tb.Helper()
	g, err := New(Config{Bind: "127.0.0.1:0", Encryption: e, Logger: slog.New(slog.DiscardHandler)})
	errtest.Must(tb, err)
	errtest.Must(tb, g.Announce(Peer{ID: "self"}))
	conf, err := g.listConfig(tb.Context())
	errtest.Must(tb, err)
	s := &still{packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	conf.Transport = newGuard(s, g)
	list, err := memberlist.Create(conf)
	errtest.Must(tb, err)
	tb.Cleanup(func() {
		if err := list.Shutdown(); err != nil {
			tb.Error(err)
		}
	})
	return guarded{g, s, list}
}

// packet lets memberlist receive a packet, and returns when it has read it: two more have come through behind it.
// Its messages may be handled later, so it is a copy: the fuzzer uses its own octets again.
func (g guarded) packet(b []byte) {
	for _, b := range [][]byte{b, {nackMessage, 0x80}, {nackMessage, 0x80}} {
		g.packets <- &memberlist.Packet{Buf: bytes.Clone(b), From: &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, Timestamp: time.Now()}
	}
}

// stream lets memberlist receive a stream, and returns when it is done with it.
func (g guarded) stream(b []byte) {
	c := say(b)
	g.streams <- c
	<-c.closed
}

func TestCutMessagesCostOnlyThemselves(t *testing.T) {
	g := newGuarded(t, Encryption{})
	whole := labelled(states(t, "a", versions))
	for i := range whole {
		g.stream(whole[:i])
		if _, err := checkStream(bytes.NewReader(whole[:i])); err == nil {
			t.Errorf("%d of %d octets of a stream are taken for a message", i, len(whole))
		}
	}
	if n := g.Dropped(); n != uint64(len(whole)-1) { // an empty stream is no message
		t.Errorf("%d dropped, want every cut message of %d octets", n, len(whole))
	}
	several := compound(aliveMessage(t, "b", versions), encode(t, userMessage, 1))
	packet := checksummed(several)
	for i := 1; i < len(packet); i++ {
		g.packet(packet[:i])
	}
	for i := range several {
		g.packet(several[:i])
	}
	if found := g.list.Members(); len(found) != 1 {
		t.Errorf("cut messages made members: %v", found)
	}
	before := g.Dropped()
	broken := say(nil)
	broken.said = io.MultiReader(bytes.NewReader(whole[:9]), iotest.ErrReader(os.ErrDeadlineExceeded))
	g.streams <- broken
	if <-broken.closed; g.Dropped() != before {
		t.Error("a connection that broke is counted as a message that cannot be read")
	}
	g.stream(whole[6:])
	g.packet(packet)
	waittest.Until(t, "both whole messages were taken in", func() bool { return find(g.Gossip, "a").State == Alive && find(g.Gossip, "b").State == Alive })
}

func TestSoundStreamIsLeftWhole(t *testing.T) {
	long := bytes.Repeat([]byte("x"), 10_000)
	for name, b := range map[string][]byte{
		"states":             states(t, "a", versions),
		"user message":       labelled(append(encode(t, userMessage, userMsgHeader{UserMsgLen: len(long)}), long...)),
		"no message of ours": append([]byte("GET / HTTP/1.1\r\n"), long...),
	} {
		r, err := checkStream(bytes.NewReader(b))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, b) {
			t.Errorf("%s: %d octets of %d are left, %v", name, len(got), len(b), err)
		}
	}
}

// FuzzGuard looks for what comes through the guard and ends memberlist: as a packet, as a stream, as an answer to this node, and sealed.
func FuzzGuard(f *testing.F) {
	for _, b := range [][]byte{
		states(f, "a", versions), states(f, "a", 1), aliveMessage(f, "a", versions), aliveMessage(f, "a", 5), compressed(f, nil),
		encode(f, userMessage, userMsgHeader{UserMsgLen: 1 << 62}), checksummed(compound(aliveMessage(f, "a", versions), []byte{userMessage, 1})),
		timed(0), {13, 0x91, 0xa1, 'x', 0xc9, 0xff, 0xff, 0xff, 0xff, 0xff}, labelled([]byte{0, 0x81, 0xa5, 'S', 'e', 'q', 'N', 'o', 1}),
	} {
		for way := range uint8(5) {
			f.Add(way, b)
		}
	}
	g, sealed := newGuarded(f, Encryption{}), newGuarded(f, Encryption{Keys: keys(1), Seal: true, TakeClear: true})
	r := sealed.ring.Load()
	f.Fuzz(func(_ *testing.T, way uint8, b []byte) {
		switch way % 5 {
		case 0:
			g.packet(b)
		case 1:
			g.stream(b)
		case 2:
			g.answer = b
			_, _ = g.list.Join([]string{"127.0.0.1:1"}) // most answers are no answer
		case 3:
			sealed.packet(r.sealPacket(b))
		case 4:
			sealed.stream(r.sealStream(b))
		}
	})
}
