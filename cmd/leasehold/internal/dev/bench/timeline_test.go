package bench

import (
	"testing"
	"time"
)

// TestTimelineNamesWhatHappened: a stretch of time gets the work that may lie in it, and none that certainly lies outside.
func TestTimelineNamesWhatHappened(t *testing.T) {
	const collections, deletions = "go_gc_duration_seconds_count", "leasehold_raft_log_deletion_duration_seconds_count"
	begin := time.Now()
	at := func(tenths int) time.Time { return begin.Add(time.Duration(tenths) * time.Second / 10) }
	nodes := func(a, b map[string]string, snapshot bool) []nodeMoment {
		return []nodeMoment{{"a", a, false}, {"b", b, snapshot}}
	}
	once, twice := map[string]string{collections: "1"}, map[string]string{collections: "2"}
	line := timeline{
		{at(0), hostTime{0, 0, 0}, nodes(once, once, false)},
		{at(10), hostTime{200, 20, 0}, nodes(twice, once, false)},
		{at(20), hostTime{400, 20, 80}, nodes(twice, twice, true)},
		{at(30), hostTime{600, 20, 80}, nodes(twice, map[string]string{collections: "2", deletions: "1"}, false)},
	}
	for _, c := range []struct {
		from, to int
		want     string
	}{
		{-5, 3, "CPU steal 0 %, I/O wait 10 %, garbage collection on a"},
		{12, 13, "CPU steal 40 %, I/O wait 0 %, snapshot on b, garbage collection on b"},
		{9, 11, "CPU steal 20 %, I/O wait 5 %, snapshot on b, garbage collection on a and b"},
		{25, 35, "CPU steal 0 %, I/O wait 0 %, snapshot on b, end of log deletion on b"},
	} {
		if got := line.during(at(c.from), at(c.to)); got != c.want {
			t.Errorf("from %d to %d: %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestParseHostTime(t *testing.T) {
	got, err := parseHostTime("cpu  1 2 4 8 16 32 64 128 256 512\ncpu0 1 1 1 1 1 1 1 1 1 1\n")
	if want := (hostTime{all: 255, disk: 16, stolen: 128}); got != want || err != nil {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	for _, bad := range []string{"", "cpu 1 2 3 4 5 6 7\ncpu0 1 2", "cpu 1 2 3 x 5 6 7 8"} {
		if _, err := parseHostTime(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
