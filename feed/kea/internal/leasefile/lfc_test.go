package leasefile_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestKeaCompactsToTheSame lets Kea's own lease file cleanup read a file and write what is left of it: this reader must find the
// same leases in both, in whatever order the lines are, and with lines among them that Kea refuses. (States and types that do not
// exist are not among them: Kea 2.2 lets those pass.)
func TestKeaCompactsToTheSame(t *testing.T) {
	slowtest.Skip(t)
	lfc, err := exec.LookPath("kea-lfc")
	if err != nil {
		t.Skip("kea-lfc is not installed (Debian package kea-dhcp6-server)")
	}
	text, err := os.ReadFile(keatest.Testdata("kea-2.2/kea-leases6.csv"))
	errtest.Must(t, err)
	if leasetest.FindKea(t).Release >= 204 { // it writes, and reads, three octets as the DUID of a declined address
		text = regexp.MustCompile(`(?m)^([^,]*),00,`).ReplaceAll(text, []byte("$1,00:00:00,"))
	}
	lines := strings.SplitAfter(strings.TrimSpace(string(text))+"\n", "\n")
	header, rows := lines[0], lines[1:len(lines)-1]
	columns := strings.Count(header, ",") + 1
	odd := func(changed map[string]string) string {
		fields := strings.Split(strings.TrimSpace(keatest.SampleRow(changed)), ",")
		return strings.Join(fields[:columns], ",") + "\n"
	}
	rows = append(rows,
		odd(map[string]string{"address": "2001:db8:1000::1000", "iaid": "4294967296"}),
		odd(map[string]string{"address": "2001:db8:1000::1001", "duid": "00:0g"}),
		odd(map[string]string{"address": "2001:db8:1000::1002", "user_context": "{ "}),
		odd(map[string]string{"address": "2001:db8:1000::1005", "duid": ""}),
		odd(map[string]string{"address": "2001:db8:1000::10ff", "hostname": "a&#x2cb&#x26#x2c.example."}),
		"2001:db8:1000::77,00:01:00:01:2a"+odd(map[string]string{"address": "2001:db8:1000::1006"}),
	)
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			shuffled := append([]string(nil), rows...)
			if seed > 0 {
				rand.New(rand.NewPCG(seed, 0)).Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			}
			path := filepath.Join(t.TempDir(), "kea-leases6.csv")
			errtest.Must(t, os.WriteFile(path+".1", []byte(header+strings.Join(shuffled, "")), 0o600))
			before, _ := keatest.Read(t, kea.Config{Files: []string{path + ".1"}, Report: func(*scan.LineError) {}}, time.Unix(0, 0))
			command := exec.CommandContext(t.Context(), lfc, "-6", "-x", path+".2", "-i", path+".1", "-o", path+".output", "-f", path+".completed",
				"-c", path, "-p", path+".pid")
			command.Env = append(os.Environ(), "KEA_LOCKFILE_DIR=none", "KEA_LOGGER_DESTINATION=stdout")
			if out, err := command.CombinedOutput(); err != nil {
				t.Fatalf("kea-lfc: %v\n%s", err, out)
			}
			after, totals := keatest.Read(t, kea.Config{Files: []string{path + ".2"}, Report: func(e *scan.LineError) { t.Error(e) }}, time.Unix(0, 0))
			keatest.DiffLeases(t, keatest.ByAddress(t, after.Leases), keatest.ByAddress(t, before.Leases))
			if len(after.Leases) < 500 || totals.Skipped > 0 {
				t.Errorf("%d leases, totals %+v", len(after.Leases), totals)
			}
		})
	}
}
