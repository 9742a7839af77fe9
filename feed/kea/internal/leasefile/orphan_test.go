package leasefile_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestOrphanedFile: a lease file that was left behind when Kea got another database is not stated, whoever tells of the database.
func TestOrphanedFile(t *testing.T) {
	dir := t.TempDir()
	leases, config := filepath.Join(dir, "leases"), filepath.Join(dir, "kea.conf")
	for path, text := range map[string]string{
		leases: "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n" +
			"2001:db8::1,00:01,4294967295,6090391629,1,4294967295,0,1,128,0,0,,,0,,,\n",
		config: `{"Dhcp6": {"lease-database": {"type": "postgresql"}}}`,
	} {
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	for _, path := range []string{leases, filepath.Join(dir, "none")} { // where there is none, too, people are told what Kea does
		w := fileInput(leasefile.NewFollower(leasefile.FollowConfig{Path: path}), keastate.Config{ConfigFile: config})
		err := w.Read(t.Context(), make(chan struct{}), func(_ context.Context, c input.Message) error {
			t.Errorf("stated: %+v", c)
			return nil
		})
		if !errors.Is(err, keaconfig.ErrOrphan) {
			t.Errorf("%s: error %v, want ErrOrphan", path, err)
		}
	}
}

// TestLeaseFileThatKeaDoesNotWrite: both files are named, and the same file by another path is none of these.
func TestLeaseFileThatKeaDoesNotWrite(t *testing.T) {
	dir := t.TempDir()
	for _, folder := range []string{"a", "b", "backup/var/lib/kea"} {
		errtest.Must(t, os.MkdirAll(filepath.Join(dir, folder), 0o755))
	}
	for link, target := range map[string]string{"run": "a", "link.csv": "run/../a/kea-leases6.csv"} {
		errtest.Must(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	for _, tc := range []struct{ leases, database, other string }{
		{"a/kea-leases6.csv", `"name": "DIR/a/kea-leases6.csv"`, ""},
		{"run/kea-leases6.csv", `"name": "DIR/a/kea-leases6.csv"`, ""}, // the folder is a link
		{"a/kea-leases6.csv", `"name": "DIR/run/kea-leases6.csv"`, ""},
		{"link.csv", `"name": "DIR/a/kea-leases6.csv"`, ""}, // the file is
		{"a/kea-leases6.csv", `"name": "DIR/a/dhcp6.leases"`, "DIR/a/dhcp6.leases"},
		{"a/kea-leases6.csv", `"name": "DIR/b/kea-leases6.csv"`, "DIR/b/kea-leases6.csv"},      // of another instance
		{"a/kea-leases6.csv.2", `"name": "DIR/a/kea-leases6.csv"`, "DIR/a/kea-leases6.csv"},    // what Kea has set aside
		{"a/kea-leases6.csv", `"name": "DIR/gone/dhcp6.leases"`, "DIR/gone/dhcp6.leases"},      // no matter what is there
		{"a/leases.csv", `"type": "memfile"`, "/var/lib/kea/kea-leases6.csv"},                  // no name: Kea's default
		{"a/leases.csv", `"name": "other.csv"`, "/var/lib/kea/other.csv"},                      // since Kea 3.0 in its folder
		{"a/other.csv", `"name": "other.csv"`, ""},                                             // before that it may be anywhere
		{"/var/lib/kea/kea-leases6.csv", `"type": "memfile"`, ""},                              //
		{"/usr/local/var/lib/kea/kea-leases6.csv", `"type": "memfile"`, ""},                    // of a Kea built from source
		{"/var/db/kea/kea-leases6.csv", `"type": "memfile"`, ""},                               // of FreeBSD's
		{"b/kea-leases6.csv", `}, "data-directory": "DIR/b", "x": {`, ""},                      //
		{"a/kea-leases6.csv", `}, "data-directory": "DIR/b", "x": {`, "DIR/b/kea-leases6.csv"}, //
	} {
		here := func(s string) string { return strings.ReplaceAll(s, "DIR", dir) }
		config := filepath.Join(dir, "kea.conf")
		errtest.Must(t, os.WriteFile(config, []byte(here(`{"Dhcp6": {"lease-database": {`+tc.database+`}}}`)), 0o600))
		leases := tc.leases
		if !filepath.IsAbs(leases) {
			leases = filepath.Join(dir, leases)
		}
		switch err := kea.CheckLeases(leases, config); {
		case tc.other == "" && err != nil:
			t.Errorf("%s with %s: %v", tc.leases, tc.database, err)
		case tc.other != "" && (!errors.Is(err, keaconfig.ErrOrphan) || !strings.Contains(err.Error(), leases) || !strings.Contains(err.Error(), here(tc.other))):
			t.Errorf("%s with %s: %v, want %s named", tc.leases, tc.database, err, tc.other)
		}
	}
}

// TestKeaTellsItsLeaseFile: what Kea 3 says goes before a configuration without name, and Kea is asked for everything instead, at each attempt. That is logged once.
func TestKeaTellsItsLeaseFile(t *testing.T) {
	kea := &keatest.StatusKea{}
	kea.Status.Store(`{"pid": 1, "uptime": 1, "reload": 1, "csv-lease-file": "/srv/kea/leases6.csv"}`)
	server := httptest.NewServer(kea)
	defer server.Close()
	for leases, asked := range map[string]int{"/srv/kea/leases6.csv": 0, "/var/lib/kea/kea-leases6.csv": 1} {
		w := fileInput(script{&input.Begin{}}, keastate.Config{Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL}), LeaseFile: leases})
		doubts, silent := 0, 0
		for range 3 {
			err := w.Read(t.Context(), nil, func(_ context.Context, c input.Message) error {
				if keatest.Is[input.Gap](c) {
					doubts++
				}
				if keatest.Is[input.End](c) {
					silent++
				}
				return nil
			})
			if errors.Is(err, keaconfig.ErrOrphan) != (asked > 0) || (err != nil && !strings.Contains(fmt.Sprint(err), "/srv/kea/leases6.csv")) {
				t.Errorf("%s: error %v", leases, err)
			}
		}
		if doubts != asked || silent != 2*asked {
			t.Errorf("%s: Kea is to be asked for everything %d times with a word and %d without, want %d and %d", leases, doubts, silent, asked, 2*asked)
		}
	}
}

// TestKeaMovesItsLeaseFile: where only the configuration file tells, the old file is followed until Kea has begun the new one.
func TestKeaMovesItsLeaseFile(t *testing.T) {
	dir := t.TempDir()
	before, after, config := filepath.Join(dir, "before.csv"), filepath.Join(dir, "after.csv"), filepath.Join(dir, "kea.conf")
	write := func(path, text string) {
		t.Helper()
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	write(before, "")
	w := fileInput(script{&input.Begin{}}, keastate.Config{LeaseFile: before, ConfigFile: config})
	for _, step := range []struct {
		name  string
		do    func()
		again bool
		want  error
	}{
		{"as it was", func() { write(config, fmt.Sprintf(`{"Dhcp6": {"lease-database": {"name": %q}}}`, before)) }, true, nil},
		{"configured anew", func() { write(config, fmt.Sprintf(`{"Dhcp6": {"lease-database": {"name": %q}}}`, after)) }, true, nil},
		{"not restarted", func() {}, false, nil},
		{"restarted", func() { write(after, "") }, true, keaconfig.ErrOrphan},
		{"as it was again", func() { write(config, fmt.Sprintf(`{"Dhcp6": {"lease-database": {"name": %q}}}`, before)) }, true, nil},
		{"configured for a database", func() { write(config, `{"Dhcp6": {"lease-database": {"type": "mysql", "name": "kea"}}}`) }, true, nil},
		{"Kea still writes the file", func() {}, false, nil},
		{"restarted with the database", func() { old := time.Now().Add(-2 * leasefile.AbandonedAfter); _ = os.Chtimes(before, old, old) }, true, keaconfig.ErrOrphan},
		{"it was only quiet", func() { write(before, "") }, false, nil},
	} {
		step.do()
		if again := w.poll(t.Context()); again != step.again {
			t.Errorf("%s: a full statement is due: %t", step.name, again)
		}
		err := w.Read(t.Context(), nil, keatest.Discard)
		if !errors.Is(err, step.want) {
			t.Errorf("%s: error %v, want %v", step.name, err, step.want)
		}
	}
}

// TestKeaConfigurationIsReadAgain: a changed configuration file has a new statement made, with its links and without the trouble that it ends. So it
// is also beside a Kea that does not tell when it read its configuration.
func TestKeaConfigurationIsReadAgain(t *testing.T) {
	kea := &keatest.StatusKea{} // forbids everything
	server := httptest.NewServer(kea)
	defer server.Close()
	for name, asked := range map[string]*control.Control{"file alone": nil, "silent Kea": keatest.NewControl(t, control.ControlConfig{URL: server.URL})} {
		config := filepath.Join(t.TempDir(), "kea.conf")
		w := fileInput(script{&input.Begin{}}, keastate.Config{Control: asked, ConfigFile: config})
		for i, step := range []struct {
			text    string
			links   int
			trouble bool
			notice  bool
		}{
			{`{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "2001:db8:1::/64"}]}}`, 1, false, true},
			{`{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "2001:db8:1::/64"}, {"id": 2, "subnet": "2001:db8:2::/64"}], "store-extended-info": true}}`, 2, false, false},
			{`{"Dhcp6": /* half`, 0, true, false},
			{`{"Dhcp6": {"subnet6": [], "store-extended-info": true}}`, 0, false, false},
		} {
			errtest.Must(t, os.WriteFile(config, []byte(step.text), 0o600))
			if again := w.poll(t.Context()); !again && i > 0 {
				t.Errorf("%s, step %d: no statement is due", name, i)
			}
			err := w.Read(t.Context(), nil, func(_ context.Context, c input.Message) error {
				if len(c.(*input.Begin).Links) != step.links || c.(*input.Begin).AllLinks == step.trouble {
					t.Errorf("%s, step %d: links %v", name, i, keatest.LinkTexts(c.(*input.Begin).Links))
				}
				return nil
			})
			if err != nil || (w.Problems().Skipped() != "") != step.trouble || (w.Problems().Notice() != "") != step.notice {
				t.Errorf("%s, step %d: skipped %q, notice %q, error %v", name, i, w.Problems().Skipped(), w.Problems().Notice(), err)
			}
			if again := w.poll(t.Context()); again {
				t.Errorf("%s, step %d: a statement is due although nothing changed", name, i)
			}
		}
	}
}

// TestRefusedFileBesideKea: while people look for the right file, the cluster gets what Kea gives, again and again. Only the first time is logged, and
// the trouble stays.
func TestRefusedFileBesideKea(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 2)
	var log bytes.Buffer
	s, err := kea.NewServer(kea.ServerConfig{Leases: keatest.WriteFile(t, "old.csv", keatest.SampleHeader), Control: k.Asks(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	errtest.Must(t, err)
	sink, done := leasetest.NewSink(time.Time{}), make(chan struct{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // only to end a test that hangs
	go func() { defer close(done); _ = s.Run(ctx, sink) }()      // its error is the end of ctx
	for n := 2; n <= 4; n++ {
		if err := sink.Await(ctx, fmt.Sprintf("%d leases", n), func(s leasetest.Seen) bool { return len(s.Leases) == n }); err != nil {
			t.Error(err)
		}
		if trouble := s.Condition().Trouble; n > 2 && !strings.Contains(trouble, "Kea does not write") {
			t.Errorf("%d leases: trouble %q", n, trouble)
		}
		k.Add(keatest.MadeLease(10 * n))
	}
	cancel()
	<-done
	for _, text := range []string{"trying again", "reading the leases from Kea's command API", `msg="reading Kea's leases"`, "connected to Kea"} {
		if n := strings.Count(log.String(), text); n != 1 {
			t.Errorf("%q is logged %d times:\n%s", text, n, log.String())
		}
	}
}
