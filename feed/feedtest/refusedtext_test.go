package feedtest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/dnsmasq"
	"github.com/leasehold/leasehold/feed/iscdhcp"
	"github.com/leasehold/leasehold/feed/jsonlines"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestTextThatIsNotUnderstoodEndsNoLease checks lease files whose text the reader cannot understand. Such a file could be mistaken for a file without
// leases. The reader must name the cause, and must not complete a resync.
func TestTextThatIsNotUnderstoodEndsNoLease(t *testing.T) {
	sample := func(name string) string {
		text, err := os.ReadFile(name)
		errtest.Must(t, err)
		return string(text)
	}
	once := func(s feed.Reporter, err error) (feed.Source, error) { return feed.Once(s), err }
	keaLeases := strings.Join(strings.SplitAfter(sample("../kea/testdata/kea-3.3/kea-leases6.csv"), "\n")[:5], "")
	for name, tc := range map[string]struct {
		text string
		open func(path string) (feed.Source, error)
	}{
		"Kea, once": {keaLeases, func(path string) (feed.Source, error) {
			return kea.NewMemfile(kea.Config{Files: []string{path}, ShiftTimes: true})
		}},
		"Kea, followed": {keaLeases, func(path string) (feed.Source, error) { return once(kea.NewServer(kea.ServerConfig{Leases: path})) }},
		"dhcpd": {sample("../iscdhcp/testdata/dhcpd6.leases"), func(path string) (feed.Source, error) {
			return once(iscdhcp.New(iscdhcp.Config{Leases: path}))
		}},
		"dnsmasq": {sample("../dnsmasq/testdata/dnsmasq.leases"), func(path string) (feed.Source, error) {
			return once(dnsmasq.New(dnsmasq.Config{Leases: path}))
		}},
		"JSON lines": {"# all leases\n" + `{"address":"2001:db8::1","duid":"00030001020000000001","iaid":1,"preferred":30,"valid":60}` + "\n", func(path string) (feed.Source, error) {
			s := jsonlines.New(jsonlines.Config{Input: strings.NewReader(sample(path)), Resync: true})
			t.Cleanup(func() { s.Close() })
			return s, nil
		}},
	} {
		read := func(text string) (leasetest.Seen, error) {
			path, sink := filepath.Join(t.TempDir(), "leases"), leasetest.NewSink(time.Time{})
			errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
			source, err := tc.open(path)
			errtest.Must(t, err)
			err = source.Run(t.Context(), sink)
			return sink.Seen(), err
		}
		if seen, err := read(tc.text); err != nil || seen.Resyncs != 1 {
			t.Fatalf("%s, as its server wrote it: %d resyncs, %v", name, seen.Resyncs, err)
		}
		for want, text := range leasetest.Refused(tc.text) {
			seen, err := read(text)
			if err == nil || !strings.Contains(err.Error(), want.Error()) {
				t.Errorf("%s: %v, want %q", name, err, want)
			}
			if seen.Resyncs+len(seen.Ends) > 0 {
				t.Errorf("%s, %v: the sink got %q", name, want, seen.Steps)
			}
		}
	}
}

func TestConfigurationThatIsNotUnderstood(t *testing.T) {
	for sample, read := range map[string]func(path string) error{
		"../kea/testdata/kea-3.3/kea.conf": func(path string) error { _, _, err := kea.ReadConfig(path); return err },
		"../iscdhcp/testdata/dhcpd6.conf":  func(path string) error { _, err := iscdhcp.ReadConfig(path); return err },
		"../dnsmasq/testdata/dnsmasq.conf": func(path string) error { _, err := dnsmasq.ReadConfig(path); return err },
	} {
		plain, err := os.ReadFile(sample)
		errtest.Must(t, err)
		path := filepath.Join(t.TempDir(), "saved.conf")
		for want, text := range leasetest.Refused(string(plain)) {
			errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
			if err := read(path); !errors.Is(err, want) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: %v, want the file's name and %q", sample, err, want)
			}
		}
	}
}
