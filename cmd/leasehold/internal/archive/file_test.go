package archive

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// crowd returns events of n clients, each with an address of its own.
func (r *recorder) crowd(kind adminv1.LeaseEvent_Kind, name string, n int) (all []*adminv1.LeaseEvent) {
	for i := range n {
		all = append(all, r.event(kind, fmt.Sprintf("2001:db8:%x::%s", i+1, name), fmt.Sprint("client-", name, i)))
	}
	return all
}

func TestFullFileLosesOnlyTheNewTime(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	position := r.position
	r.exec("PRAGMA max_page_count = 1")
	if err := r.write(&adminv1.FollowResponse{Events: r.crowd(begins, "a", 500), Position: "later", TimeMs: never}); err == nil || !strings.Contains(err.Error(), "the disk is full") {
		t.Errorf("got %v", err)
	}
	if r.restart(); r.position != position {
		t.Errorf("the position is %s, want %s", r.position, position)
	}
	r.now += 20_000
	r.sendState(r.event(begins, one, "bob"))
	r.runTo(50)
	r.want(one, answers{15: "held ann", 30: NotRecorded, 45: "held bob"})
}

// Whichever sector is lost, the answer is the right one, or says that the file is damaged.
func TestDamagedFile(t *testing.T) {
	slowtest.Skip(t)
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.send(r.crowd(begins, "a", 500)...)
	inDoubt := r.at(10, begins, two, "bob")
	inDoubt.Kind = adminv1.LeaseEvent_DOUBT
	r.send(inDoubt)
	r.runTo(20)
	r.restart()
	whole, err := os.ReadFile(r.path)
	errtest.Must(t, err)
	const sector = 512
	right, at := 0, time.UnixMilli(t0+15_000)
	for i := 0; i < len(whole); i += sector {
		for _, damaged := range [][]byte{whole[:i], slices.Concat(whole[:i], make([]byte, sector), whole[i+sector:]), slices.Concat(whole[:i], bytes.Repeat([]byte("x"), sector), whole[i+sector:])} {
			path := filepath.Join(t.TempDir(), "damaged")
			errtest.Must(t, os.WriteFile(path, damaged, 0o600))
			var a Answer
			f, err := Open(path)
			if err == nil {
				if a, err := f.Address(t.Context(), prefixOf(two), at, at); err == nil && a.Verdict != NotRecorded {
					t.Errorf("without sector %d, in a gap: %s", i/sector, brief(a, err))
				}
				a, err = f.Address(t.Context(), prefixOf(one), at, at)
				errtest.Must(t, f.Close())
			}
			if brief(a, err) == "held ann" {
				right++
			} else if !errors.Is(err, errDamaged) {
				t.Errorf("without sector %d: %s", i/sector, brief(a, err))
			}
		}
	}
	if right == 0 {
		t.Error("no damaged file was readable")
	}
}

func TestOtherFilesAreRefused(t *testing.T) {
	for pragma, want := range map[string]string{"user_version = 3": "use a newer one", "application_id = 0": "no archive"} {
		r := newRecorder(t)
		r.exec("PRAGMA " + pragma)
		if _, err := openWriter(r.path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", pragma, err, want)
		}
	}
}

func TestRenamedFileIsWhole(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	errtest.Must(t, errors.Join(os.Rename(r.path, r.path+".old"), r.close()))
	r.path += ".old"
	r.want(one, answers{15: "held ann"})
}

// An archive goes on in the file of a release, and every row is there with its checksum and its keys.
func TestReleasedFileOpensWhole(t *testing.T) {
	for release, want := range map[string]int{"847b5894": 220, "ab3d144d": 219, "4fb8bb22": 219, "d53de8c6": 217, "137a5bff": 217} {
		dir := t.TempDir()
		errtest.Must(t, os.CopyFS(dir, os.DirFS("../../testdata/stored/"+release)))
		path := filepath.Join(dir, "history.db")
		before := askForAllRows(t, path)
		w, err := openWriter(path)
		errtest.Must(t, err)
		errtest.Must(t, w.write(&adminv1.FollowResponse{Position: w.position, TimeMs: w.until + 1000}))
		rows := slices.Collect(w.selectRows(""))
		if len(rows) != want {
			t.Errorf("%s: %d rows, want %d", release, len(rows), want)
		}
		for _, r := range rows {
			for _, key := range keysOf(r.lease, r.id) {
				if !w.scanOne([]any{new(int)}, "SELECT 1 FROM keys WHERE key = ?", key) {
					t.Errorf("%s: a search does not find %v", release, r.lease)
				}
			}
		}
		errtest.Must(t, w.close())
		if after := askForAllRows(t, path); !slices.Equal(before, after) || !slices.ContainsFunc(after, func(a string) bool { return strings.HasPrefix(a, Held) }) {
			t.Errorf("%s: the old file answers %q, and the migrated one %q", release, before, after)
		}
	}
}

// askForAllRows asks for each row's address, ten seconds after the file began.
func askForAllRows(t *testing.T, path string) (all []string) {
	f, err := Open(path)
	errtest.Must(t, err)
	defer f.Close()
	var since int64
	f.d.scanOne([]any{&since}, "SELECT since_ms FROM archive")
	at := time.UnixMilli(since + 10_000)
	for _, r := range slices.Collect(f.d.selectRows("")) {
		all = append(all, brief(f.Address(t.Context(), prefixOf(r.lease.GetAddress()), at, at)))
	}
	return all
}
