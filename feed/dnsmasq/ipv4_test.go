package dnsmasq

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestIPv4Recording replays what dnsmasq wrote and told its script, moved to the present. The state file keeps option 82 for the next agent.
func TestIPv4Recording(t *testing.T) {
	shift := strings.NewReplacer("179830", fmt.Sprint(time.Now().Unix()/10000+2)) // the first digits of every expiry
	dir := t.TempDir()
	config := Config{IPv4: true, Leases: filepath.Join(dir, "leases"), Socket: filepath.Join(dir, "socket"), State: filepath.Join(dir, "state")}
	errtest.Must(t, os.WriteFile(config.Leases, []byte(shift.Replace(sample(t, "dnsmasq4.leases"))+"duid 00:01\n0 1 2001:db8::1 * 00:02:00:01\n"), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	source, sink, stop := follow(t, config)
	errtest.Must(t, sink.Await(ctx, "the statement", func(s leasetest.Seen) bool { return s.Resyncs > 0 }))
	for _, text := range strings.Split(shift.Replace(sample(t, "dhcp-script4.env.txt")), "== ")[1:] {
		lines := strings.Split(text, "\n")
		errtest.Must(t, SendEvent4(ctx, config.Socket, strings.Fields(lines[0]), lines[1:]))
	}
	errtest.Must(t, SendEvent(ctx, config.Socket, []string{"add", "00:02:00:01", "2001:db8::1"}, []string{"DNSMASQ_IAID=1", "DNSMASQ_LEASE_EXPIRES=0"}))
	check := func(sink *leasetest.Sink) {
		t.Helper()
		seen := sink.Seen()
		for address, want := range map[string]string{
			"198.51.100.68": `1/02005e58b791 0102005e58b791 "cpe-plain" "dslforum.org" "\x01\x12olt1 eth 1/1/1:101\x02\nline-08271"`,
			"198.51.100.85": "1/1/2:102", // renewed past the relay
			"198.51.100.51": "6/02005e80a940  ",
			"198.51.100.36": "0/ ff00000002",
			"203.0.113.17":  `"docsis3.1:" ""`, // binary, and cut by dnsmasq
		} {
			l := seen.Leases[netip.MustParsePrefix(address+"/32")].V4
			if got := fmt.Sprintf("%d/%x %x %q %q %q", l.GetHardwareType(), l.GetHardwareAddress(), l.GetClientId(), l.GetHostName(), l.GetVendorClass(), l.GetRelayAgentInfo()); !strings.Contains(got, want) {
				t.Errorf("%s is %s, want %s", address, got, want)
			}
		}
		if len(seen.Leases) != 7 || seen.Begun.Family != ingestv1.Family_FAMILY_IPV4 || source.Condition().Refused > 0 {
			t.Errorf("%d leases, %+v, %+v", len(seen.Leases), seen.Begun, source.Condition())
		}
	}
	stop()
	check(sink)
	source, sink, stop = follow(t, config)
	defer stop()
	errtest.Must(t, sink.Await(ctx, "the next agent's statement", func(s leasetest.Seen) bool { return s.Resyncs > 0 }))
	check(sink)
}

// TestIPv4LostFile: without a DUID in the file, a release still ends its lease, and an emptied file ends none.
func TestIPv4LostFile(t *testing.T) {
	now, k := time.Unix(1_800_000_000, 0), newLeaseTable(func(error) {})
	first := false
	apply := func(hosts ...int) differences {
		text := ""
		for _, h := range hosts {
			text += fmt.Sprintf("%d 02:00:5e:00:53:%02x 192.0.2.%d * *\n", now.Unix()+3600, h, h)
		}
		s := parseLeasesBy(parseLine4, []byte(text))
		s.first = first
		return k.applyFile(&s, true, now, now)
	}
	apply(1, 2, 3, 4, 5)
	first = true
	if d := apply(1, 3, 5); len(d.ended) != 0 || !d.mayHaveLost {
		t.Errorf("the first file of another Run, in which some clients have renewed: %+v", d)
	}
	first, k = false, newLeaseTable(func(error) {})
	apply(1, 2, 3, 4)
	if d := apply(1, 3, 4); len(d.ended) != 1 || d.mayHaveLost || len(d.ended[0].end(0, 0).GetEnd4().GetHardwareAddress()) != 6 {
		t.Errorf("a release: %+v", d)
	}
	if d := apply(); len(d.ended) != 0 || !d.mayHaveLost {
		t.Errorf("an empty file: %+v", d)
	}
}

// TestIPv4EmptiedFile: an empty file is whole unless dnsmasq had a DUID. A file with leases needs none: DHCPv6 may have been turned off.
func TestIPv4EmptiedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leases")
	put := func(text string) {
		errtest.Must(t, errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)))
	}
	put("")
	source, sink, stop := follow(t, Config{IPv4: true, Leases: path})
	defer stop()
	await := func(what string, so func() bool) {
		t.Helper()
		if !waittest.Poll(so) {
			t.Fatalf("waiting for %s: %+v", what, source.Condition())
		}
	}
	await("the empty list", func() bool { return sink.Seen().Resyncs > 0 && !source.Condition().Away })
	const line = "0 02:00:5e:00:53:01 192.0.2.1 * *\n"
	put(line + "duid 00:01\n")
	await("the lease", func() bool { return len(sink.Seen().Leases) == 1 })
	put("")
	await("away", func() bool { return source.Condition().Away })
	put(line)
	await("the end of away", func() bool { return !source.Condition().Away })
}

func TestIPv4Lines(t *testing.T) {
	for line, want := range map[string]error{
		"0 02:00:5e:00:53:01 192.0.2.1 * zz": nil,
		"0  192.0.2.1 * 01:02":               nil,
		"0 20- 192.0.2.1 * *":                errHardware,
		"0 02:00:5e:00:53:0z 192.0.2.1 * *":  errHardware,
		"0 02:00:5e:00:53:01 224.0.0.1 * *":  errAddress4,
		"x 02:00:5e:00:53:01 192.0.2.1 * *":  ErrNumber,
		"0 02:00:5e:00:53:01 192.0.2.1":      ErrFields,
	} {
		if l, ok, err := parseLine4(line); !errors.Is(err, want) || ok != (want == nil) || ok && l.lease4().Validate() != nil {
			t.Errorf("%s: %+v, %v", line, l, err)
		}
	}
}

func TestRanges(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, os.Mkdir(filepath.Join(dir, "d"), 0o700))
	for name, text := range map[string]string{
		"main": "dhcp-range=set:a, 198.51.100.16, 198.51.100.31,255.255.255.128,2h # the office\r\n#dhcp-range=10.0.0.1,10.0.0.9\n" +
			"dhcp-range=2001:db8::1,2001:db8::9\ndhcp-range=10.1.0.0,proxy\nconf-dir=" + dir + "/d,*.conf\nconf-file=" + dir + "/main\n",
		"d/a.conf": "dhcp-range=tag:b,203.0.113.0,static,255.255.255.192\ndhcp-range=198.51.100.32,198.51.100.39,255.255.255.128\ndhcp-range=127.9.0.2,127.9.0.3,12h\n",
		"d/a.old":  "dhcp-range=10.2.0.1,10.2.0.9\n",
	} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	links, err := ReadConfig(filepath.Join(dir, "main"))
	got := ""
	for _, l := range links {
		got += fmt.Sprint(l.Label, l.Pools)
	}
	if want := "subnet 127.0.0.0/8[127.9.0.2/31]subnet 198.51.100.0/25[198.51.100.16/28 198.51.100.32/29]subnet 203.0.113.0/26[]"; got != want || err != nil {
		t.Errorf("%s, %v", got, err)
	}
}

func TestPartThatCannotBeRead(t *testing.T) {
	for line, want := range map[string]string{"conf-file=/nowhere/key": "/nowhere/key", "conf-dir=/nowhere": "/nowhere", "conf-script=/bin/true": "runs no script"} {
		path := filepath.Join(t.TempDir(), "dnsmasq.conf")
		errtest.Must(t, os.WriteFile(path, []byte(line+"\ndhcp-range=192.0.2.10,192.0.2.99,255.255.255.0\n"), 0o600))
		source, err := New(Config{IPv4: true, Leases: "leases", Config: path})
		errtest.Must(t, err)
		f := &follower{source: source}
		f.checkConfig()
		if c := source.Condition(); len(f.config.links) != 1 || f.config.known || c.Trouble != "" || !strings.Contains(leasetest.Skipped(c), want) {
			t.Errorf("%s: %+v, skipped %q", line, f.config, leasetest.Skipped(c))
		}
	}
}

// TestConfigurationAppearsLater: the source sends the links soon after the file is created, and starts no resync while the file is missing.
func TestConfigurationAppearsLater(t *testing.T) {
	dir := t.TempDir()
	config := Config{IPv4: true, Leases: filepath.Join(dir, "leases"), Config: filepath.Join(dir, "dnsmasq.conf")}
	errtest.Must(t, os.WriteFile(config.Leases, nil, 0o600))
	synctest.Test(t, func(t *testing.T) {
		source, err := New(config)
		errtest.Must(t, err)
		source.newBell = func() bell { return mutedBell{} }
		sink, done := leasetest.NewSink(time.Time{}), make(chan error)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { done <- source.Run(ctx, sink) }()
		defer func() { cancel(); <-done }()
		<-time.After(time.Minute) // of the fake clock
		if c, seen := source.Condition(), sink.Seen(); leasetest.Skipped(c) == "" || seen.Resyncs != 1 {
			t.Errorf("without the file: trouble %q, %d resyncs", c.Trouble, seen.Resyncs)
		}
		errtest.Must(t, os.WriteFile(config.Config, []byte("dhcp-range=192.0.2.10,192.0.2.99,255.255.255.0\n"), 0o600))
		<-time.After(time.Minute)
		if c, seen := source.Condition(), sink.Seen(); c.Trouble+leasetest.Skipped(c) != "" || seen.Resyncs != 2 || len(seen.Links) != 1 {
			t.Errorf("with the file: trouble %q, %d resyncs, %d links", c.Trouble, seen.Resyncs, len(seen.Links))
		}
	})
}

// mutedBell never reports a change of the lease file.
type mutedBell struct{}

func (mutedBell) Close() error { return nil }

func (mutedBell) Wait(ctx context.Context, _ <-chan struct{}, _ time.Duration) (none doorbell.Wakeup, err error) {
	<-ctx.Done()
	return none, ctx.Err()
}
