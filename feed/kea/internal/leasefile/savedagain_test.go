package leasefile_test

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// spreadsheet saves a lease file as spreadsheets do: they quote what has quotes, or the comma itself, in it.
func spreadsheet(t *testing.T, text string, comma rune) string {
	t.Helper()
	var out strings.Builder
	w := csv.NewWriter(&out)
	w.Comma = comma
	for line := range strings.Lines(text) {
		errtest.Must(t, w.Write(strings.Split(strings.TrimSpace(line), ",")))
	}
	w.Flush()
	return out.String()
}

// fractions are the lifetimes, expiries and subnets in a lease file, with what is around them.
var fractions = regexp.MustCompile(`,(\d+),`)

// TestLeaseFileSavedAgain: however people, Windows and spreadsheets save a lease file, it says the same.
func TestLeaseFileSavedAgain(t *testing.T) {
	slowtest.Skip(t)
	text := savedSample(t)
	header, rows, _ := strings.Cut(text, "\n")
	commas := spreadsheet(t, text, ',')
	want, _, _ := keatest.ReadText(t, text, time.Unix(0, 0))
	if len(want.Leases) < 20 {
		t.Fatalf("only %d leases", len(want.Leases))
	}
	for form, text := range map[string]string{
		"Kea":              text,
		"empty rows":       strings.ReplaceAll(text, "\n", "\n,,,,,,,,,,,,,,,,,\n"),
		"a spreadsheet":    commas,
		"semicolons":       spreadsheet(t, text, ';'),
		"tabs":             spreadsheet(t, text, '\t'),
		"bars":             spreadsheet(t, text, '|'),
		"single quotes":    strings.NewReplacer(`""`, `"`, `"`, `'`).Replace(commas),
		"a title":          "Leases of kea-a, with their address\n,,,,\n" + commas,
		"sep=":             "sep=;\n" + spreadsheet(t, text, ';'),
		"capitals":         strings.ToUpper(header) + "\n" + rows,
		"fractions":        fractions.ReplaceAllString(text, ",$1.0,"),
		"names with space": strings.ReplaceAll(header, "_", " ") + "\n" + rows,
		"spaces":           strings.ReplaceAll(text, ",", " , "),
	} {
		for how, saved := range leasetest.SavedAgain(text) {
			got, _, reports := keatest.ReadText(t, saved, time.Unix(0, 0))
			if len(reports) > 0 || !slices.EqualFunc(got.Leases, want.Leases, func(a, b *ingestv1.Lease) bool { return proto.Equal(a, b) }) {
				t.Errorf("%s, %s: %d leases, want %d, reports %v\n%.2000s", form, how, len(got.Leases), len(want.Leases), reports,
					cmp.Diff(want.Leases, got.Leases, protocmp.Transform()))
			}
		}
	}
}

// savedSample is the beginning of a lease file of Kea's.
func savedSample(t *testing.T) string {
	t.Helper()
	sample, err := os.ReadFile(keatest.Testdata("kea-3.3/kea-leases6.csv"))
	errtest.Must(t, err)
	return strings.Join(strings.SplitAfter(string(sample), "\n")[:120], "")
}

// TestFollowedFileSavedAgain: the same is true of one that is followed.
func TestFollowedFileSavedAgain(t *testing.T) {
	text := savedSample(t)
	enough := errors.New("enough")
	// follow gives the leases that a follower knows when so many lines were told.
	follow := func(t *testing.T, saved string, leases int) map[string]uint32 {
		t.Helper()
		path := keatest.WriteFile(t, "kea-leases6.csv", saved)
		old := time.Now().Add(-2 * leasefile.Rest)
		errtest.Must(t, os.Chtimes(path, old, old))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		got, doubts := map[string]uint32{}, []string{}
		err := leasefile.NewFollower(leasefile.FollowConfig{Path: path}).Read(ctx, nil, func(_ context.Context, c input.Message) error {
			for _, r := range keatest.RowsOf(c) {
				got[r.Prefix.String()] = r.IAID
			}
			if keatest.Is[input.Gap](c) {
				doubts = append(doubts, c.(input.Gap).Reason)
			}
			if keatest.Is[input.End](c) && len(got) >= leases {
				return enough
			}
			return nil
		})
		if !errors.Is(err, enough) || len(doubts) > 0 {
			t.Errorf("%d leases, want %d: %v, doubts %q", len(got), leases, err, doubts)
		}
		return got
	}
	want := follow(t, text, 20)
	for how, saved := range leasetest.SavedAgain("Leases of kea-a\n" + spreadsheet(t, text, ';')) {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(want, follow(t, saved, len(want))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestADeclinedLeaseInASpreadsheet: Kea writes 00:00:00 for its DUID, which spreadsheets take for a time.
func TestADeclinedLeaseInASpreadsheet(t *testing.T) {
	declined := keatest.SampleRow(map[string]string{"duid": "0:00:00", "state": "1"})
	if got, _, reports := keatest.ReadText(t, keatest.SampleHeader+keatest.SampleRow(nil)+declined, time.Unix(0, 0)); len(got.Leases) != 0 || len(reports) > 0 {
		t.Errorf("leases %v, reports %v", got.Leases, reports)
	}
}

// TestLeaseFileThroughAPipe: people read a compressed lease file with `zcat FILE |` and /dev/stdin. Without zcat they are told what to do.
func TestLeaseFileThroughAPipe(t *testing.T) {
	in, out, err := os.Pipe()
	errtest.Must(t, err)
	defer in.Close()
	go func() {
		_, _ = out.WriteString(keatest.SampleHeader + keatest.SampleRow(nil)) // what is missing is missed below
		out.Close()
	}()
	if got, _ := keatest.Read(t, kea.Config{Files: []string{fmt.Sprintf("/dev/fd/%d", in.Fd())}}, time.Unix(0, 0)); len(got.Leases) != 1 {
		t.Errorf("leases %v", got.Leases)
	}
	compressed := keatest.WriteFile(t, "kea-leases6.csv.gz", "\x1f\x8b\x08\x08more\n")
	if _, _, err := keatest.TryRead(t, kea.Config{Files: []string{compressed}}, time.Unix(0, 0)); !errors.Is(err, scan.ErrHeader) || !strings.Contains(err.Error(), "gzip") {
		t.Errorf("compressed: %v", err)
	}
	if _, _, err := keatest.TryRead(t, kea.Config{Files: []string{"-"}}, time.Unix(0, 0)); err == nil || !strings.Contains(err.Error(), "/dev/stdin") {
		t.Errorf("-: %v", err)
	}
}

// TestDumpOfAnOlderKea: its dates have no time zone in MySQL, so they are not read, and the message says what to do.
func TestDumpOfAnOlderKea(t *testing.T) {
	path := keatest.WriteFile(t, "dump.csv", keatest.SampleHeader+keatest.SampleRow(map[string]string{"expire": "2026-11-23 11:26:27"}))
	_, _, err := keatest.TryRead(t, kea.Config{Files: []string{path}}, time.Unix(0, 0))
	if !errors.Is(err, scan.ErrNumber) || !strings.Contains(err.Error(), "dump.csv:2: field expire") || !strings.Contains(err.Error(), "since Kea 2.2") {
		t.Errorf("%v", err)
	}
}

// TestNoLineThatCanBeUsed: such a file does not say that its source has no leases.
func TestNoLineThatCanBeUsed(t *testing.T) {
	path := keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader+strings.Repeat(keatest.SampleRow(map[string]string{"expire": "1,795,432,156"}), 3))
	m, err := kea.NewMemfile(kea.Config{Files: []string{path}})
	errtest.Must(t, err)
	sink := leasetest.NewSink(time.Unix(0, 0))
	if err := m.Run(t.Context(), sink); !errors.Is(err, scan.ErrColumns) || !strings.Contains(err.Error(), "none of 3 lines") || len(sink.Seen().Steps) > 0 {
		t.Errorf("%v, told %v", err, sink.Seen().Steps)
	}
}

// TestRoundedBySpreadsheet: Excel writes an infinite lifetime with six digits. The number is lost, so the message names the cause.
func TestRoundedBySpreadsheet(t *testing.T) {
	var p record.Parser
	columns, err := record.ParseHeader([]byte("address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state"))
	errtest.Must(t, err)
	p.Columns, p.Width = columns, columns.Count
	err = p.Parse([]byte("2001:db8::1,00:03:00:01:02:01,4.29497E+09,1797000000,1,0,0,1,128,0,0,,,0"))
	if err == nil || !strings.Contains(err.Error(), "a spreadsheet has rounded") {
		t.Errorf("error %v", err)
	}
}

// grantingKea is a cluster, and a Kea that gives a lease as soon as the cluster has what was stated.
type grantingKea struct {
	*leasetest.Sink
	grant func()
}

func (k *grantingKea) Receipt(ctx context.Context) (<-chan struct{}, error) {
	k.grant()
	return k.Sink.Receipt(ctx)
}

// TestLeaseGivenWhileTheFileIsReadOnce: an agent beside may report it before the statement begins. So the statement must not lack it.
func TestLeaseGivenWhileTheFileIsReadOnce(t *testing.T) {
	row := func(address string) string {
		return keatest.SampleRow(map[string]string{"address": address, "valid_lifetime": "7200", "expire": fmt.Sprint(time.Now().Unix() + 7000)})
	}
	for name, grant := range map[string]func(path string) error{
		"nothing":  func(string) error { return nil },
		"appended": func(path string) error { return appendTo(path, row("2001:db8::2")) },
		"rotated": func(path string) error {
			return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, []byte(keatest.SampleHeader+row("2001:db8::2")), 0o600))
		},
	} {
		path := keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader+row("2001:db8::1"))
		m, err := kea.NewMemfile(kea.Config{Files: []string{path}})
		errtest.Must(t, err)
		sink, want := leasetest.NewSink(time.Time{}), 2
		if name == "nothing" {
			want = 1
		}
		grant := sync.OnceFunc(func() {
			if err := grant(path); err != nil {
				t.Error(err)
			}
		})
		if err := m.Run(t.Context(), &grantingKea{sink, grant}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if seen := sink.Seen(); len(seen.Leases) != want || seen.Resyncs != 1 || !seen.Begun.All || m.Totals().Leases != uint64(want) {
			t.Errorf("%s: %v, want %d leases in one statement", name, seen.Steps, want)
		}
	}
}

func appendTo(path, text string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
