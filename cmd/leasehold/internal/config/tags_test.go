package config

import (
	"cmp"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// eachField calls visit for each field below t, with the dotted key and the reload tag that applies to it.
func eachField(key, reload string, t reflect.Type, visit func(key, reload string, field reflect.StructField)) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if !hasKeys(t) {
		return
	}
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		key, reload := joinKey(key, name), cmp.Or(field.Tag.Get("reload"), reload)
		visit(key, reload, field)
		eachField(key, reload, field.Type, visit)
	}
}

func eachFieldOfAllFiles(visit func(key string, field reflect.StructField)) {
	for _, file := range []any{Config{}, Feeder{}, Routes{}, Client{}, Policy{}} {
		eachField("", "", reflect.TypeOf(file), func(key, _ string, field reflect.StructField) { visit(key, field) })
	}
}

func TestEveryNumberHasARange(t *testing.T) {
	without := strings.Fields(`raft.heartbeat_timeout raft.election_timeout raft.leader_lease raft.snapshot_threshold raft.snapshot_bytes
		requestors.max_connections requestors.max_queries_per_connection requestors.max_queries requestors.max_subscriptions metric
		raft.trailing_logs table version`) // code checks those of the first two lines; the others may have any value
	eachFieldOfAllFiles(func(key string, field reflect.StructField) {
		tag, zero := field.Tag.Get("range"), reflect.Zero(field.Type)
		if want := (zero.CanInt() || zero.CanUint() || zero.CanFloat()) && !slices.Contains(without, key); want != (tag != "") {
			t.Errorf("%s: range tag %q; want one: %v", key, tag, want)
		} else if r, err := parseRange(tag, field.Type); want && (err != nil || r.high != "" && r.max <= r.min) {
			t.Errorf("%s: range tag %q is wrong: %v", key, tag, err)
		}
	})
}

func TestEveryPathHasAFileTag(t *testing.T) {
	// The names of the text keys that are not paths. data_dir is a path, but relative to the working directory.
	texts := strings.Fields(`active advertise data_dir format hex id instance interface level listen mode name place publication reason relay_id relayed role
		server_duid server_name servers_vrf subject user vrf`)
	kinds := []fileKind{fileRead, fileWrite, fileServer, fileURL, filePassword, fileCA, fileCertificate, fileKey}
	eachFieldOfAllFiles(func(key string, field reflect.StructField) {
		kind := fileKind(field.Tag.Get("file"))
		want := field.Type.Kind() == reflect.String && !slices.Contains(texts, field.Tag.Get("yaml")) && key != "sources.kea.database.url"
		if want && !slices.Contains(kinds, kind) || !want && kind != "" {
			t.Errorf("%s: file tag %q; want one: %v", key, kind, want)
		}
	})
}

func TestEveryKeyOfANodeHasAReloadTag(t *testing.T) {
	eachField("", "", reflect.TypeFor[Config](), func(key, reload string, field reflect.StructField) {
		if reload == "" && hasKeys(field.Type) {
			return // each key of this section needs its own tag
		}
		if !slices.Contains([]string{"now", "start", "founding"}, strings.TrimSuffix(reload, ",whole")) {
			t.Errorf("%s: reload tag %q, want now, start or founding", key, reload)
		}
	})
}

func TestRangeTags(t *testing.T) {
	const second = float64(time.Second)
	number, duration := reflect.TypeFor[int](), reflect.TypeFor[time.Duration]()
	for _, tc := range []struct {
		tag, zero, words string
		of               reflect.Type
		in, out          []float64
	}{
		{"1,32", "", "1 to 32", number, []float64{1, 32}, []float64{0, 33, math.NaN()}},
		{"0,9", "none", "0 (none) to 9", number, []float64{0, 9}, []float64{-1, 10}},
		{"0", "never", "0 (never) or more", duration, []float64{0, 1e18}, []float64{-1, math.NaN()}},
		{"1s", "", "at least 1s", duration, []float64{second}, []float64{0, second - 1}},
		{">0", "", "more than 0", duration, []float64{1}, []float64{0, -1}},
		{">0,5s", "", "more than 0 and up to 5s", duration, []float64{1, 5 * second}, []float64{0, 5*second + 1}},
		{"0|1s,2s", "", "1s to 2s", duration, []float64{0, second, 2 * second}, []float64{-1, 1, 2*second + 1}},
	} {
		r, err := parseRange(tc.tag, tc.of)
		errtest.Must(t, err)
		if got := r.describe(tc.zero); got != tc.words {
			t.Errorf("%s is described as %q, want %q", tc.tag, got, tc.words)
		}
		for _, x := range slices.Concat(tc.in, tc.out) {
			if got := r.contains(x); got != slices.Contains(tc.in, x) {
				t.Errorf("%s contains %v: %v", tc.tag, x, got)
			}
		}
	}
}

func TestAbsentReportsTheConfigurationOfDnsmasq(t *testing.T) {
	text := "sources: [{name: a, dnsmasq: {ipv4: true, leases: l, config: c, socket: s, state: t}}]"
	f, _, err := ParseFeeder(filepath.Join(t.TempDir(), "feed.yaml"), []byte(text), nil)
	errtest.Must(t, err)
	var keys []string
	for _, p := range f.Absent() {
		keys = append(keys, p.Key)
	}
	if want := []string{"sources[0].dnsmasq.leases", "sources[0].dnsmasq.config"}; !slices.Equal(keys, want) {
		t.Errorf("absent: %v, want %v", keys, want)
	}
}
