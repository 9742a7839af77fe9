package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
)

// Read reads the benchmark's figures from a file that Write has written.
func Read(file string) ([]Row, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read figures: %w", err)
	}
	var rows []Row
	if err := json.Unmarshal(b, &rows); err != nil {
		return nil, fmt.Errorf("read figures from %s: %w", file, err)
	}
	return rows, nil
}

// Worse is a figure whose ratio got worse than that of the baseline.
type Worse struct {
	Row              // as it is now
	What     string  // which ratio got worse: "ratio" or "processor time"
	Was, Now float64 // the ratio
	Allowed  float64 // the relative difference that counts as noise
}

// usualNoise is how much a result's ratio to its reference usually differs between two runs of the same program on the same machine. 0.15 means 15
// %. Within one run the difference may be smaller.
const usualNoise = 0.15

// expectedNoise returns how much the result with this key may differ between runs by chance, as a fraction. The value is larger for results that
// depend on random events, such as which node first asks for votes. It is also larger for the slowest of many measured times.
func expectedNoise(key string) float64 {
	for _, n := range []struct {
		prefix string
		noise  float64
	}{{"restart", 0.5}, {"alone", 0.5}, {"memory", 0.1}, {"ingest", 0.3}, {"renewals", 0.3}, {"kea-file", 0.3}, {"addresses", 0.3}, {"links", 1}, {"relays", 0.5}, {"crowd", 0.5}, {"rest", 0.5}, {"count", 1}, {"day", 0.5}, {"failover", 1}, {"together", 0.5}, {"subscriptions.sent", usualNoise}, {"subscriptions", 1}, {"latency.p50", 0.4}, {"latency.p99", 1}, {"udp.p50", 0.4}, {"udp.p99", 1}} {
		if strings.HasPrefix(key, n.prefix) {
			return n.noise
		}
	}
	return usualNoise
}

// Comparable returns an error if the baseline was measured with another number of bindings: ratios depend on it.
func Comparable(bindings int, baseline []Row) error {
	if was := findRow(baseline, "bindings").Value; was != float64(bindings) {
		return fmt.Errorf("the baseline was measured with %.0f bindings, not %d", was, bindings)
	}
	return nil
}

// Compare finds the figures of the benchmark whose ratios are worse than the baseline's by more than noise. Memory for each binding is the same on
// every machine, so it is compared without a reference. Figures that only one side has, and those of growth, are left out.
func Compare(rows, baseline []Row) (worse []Worse) {
	for _, r := range rows {
		b := findRow(baseline, r.Key)
		if r.At != 0 || b.Key == "" {
			continue
		}
		if r.Unit == octetsPerBinding {
			r.Ratio, b.Ratio = r.Value, b.Value
		}
		allowed := max(expectedNoise(r.Key), 2*math.Hypot(r.Noise, b.Noise))
		was, now := b.Ratio, r.Ratio
		if strings.HasSuffix(r.Unit, "/s") { // more is better
			was, now = now, was
		}
		if was > 0 && now > was*(1+allowed) {
			worse = append(worse, Worse{Row: r, What: "ratio", Was: b.Ratio, Now: r.Ratio, Allowed: allowed})
		}
		if b.ProcessorRatio > 0 && r.ProcessorRatio > b.ProcessorRatio*(1+allowed) {
			worse = append(worse, Worse{Row: r, What: "processor time", Was: b.ProcessorRatio, Now: r.ProcessorRatio, Allowed: allowed})
		}
	}
	return worse
}

// Parts returns the names of the parts of the benchmark that the figures belong to, as in Config.Only.
func Parts(worse []Worse) (names []string) {
	for _, w := range worse {
		if name, _, _ := strings.Cut(w.Key, "."); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Both returns the figures of the benchmark that are worse in both runs, with the values of the second.
func Both(first, second []Worse) (out []Worse) {
	for _, w := range second {
		if slices.ContainsFunc(first, func(f Worse) bool { return f.Key == w.Key && f.What == w.What }) {
			out = append(out, w)
		}
	}
	return out
}

// PrintWorse prints the figures of the benchmark that are worse than the baseline, one on each line.
func PrintWorse(w io.Writer, worse []Worse) error {
	for _, x := range worse {
		if _, err := fmt.Fprintf(w, "worse than the baseline: %s: %s %.3g, was %.3g; up to %.0f %% is noise\n", x.Name, x.What, x.Now, x.Was, 100*x.Allowed); err != nil {
			return err
		}
	}
	return nil
}

// octetsPerBinding is the unit of the rows that measure a size.
const octetsPerBinding = "octets a binding"
