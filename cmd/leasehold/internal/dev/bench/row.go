package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
)

// Row is one figure of the benchmark. Its JSON form is an element of bench/latest.json.
type Row struct {
	Key       string  `json:"key,omitempty"` // names the figure at any size; the text before a dot names the part of the benchmark
	Name      string  `json:"name"`
	Value     float64 `json:"value"`
	Unit      string  `json:"unit"`
	Reference float64 `json:"reference"` // in the same unit; 0 when there is none
	Ratio     float64 `json:"ratio"`     // value to reference; 0 when there is none
	Note      string  `json:"note,omitempty"`

	At             float64 `json:"at,omitempty"`              // for a figure of Grow: the number of bindings, requestors or relays
	Noise          float64 `json:"noise,omitempty"`           // relative deviation of the ratio from its mean, between the turns of this run
	Processor      float64 `json:"processor_us,omitempty"`    // processor time of the nodes' processes for one binding, message or query, in µs
	ProcessorRatio float64 `json:"processor_ratio,omitempty"` // Processor divided by one step of a fixed workload that was timed in the same run
	Stolen         float64 `json:"stolen_percent,omitempty"`  // CPU steal during this part, in percent of the processors' time; not set by Against and Grow
}

// row returns a Row with a measured value, its reference value, and the ratio of the two.
func row(key, name string, value float64, unit string, reference float64, note string) Row {
	r := Row{Key: key, Name: name, Value: value, Unit: unit, Reference: reference, Note: note}
	if reference != 0 {
		r.Ratio = value / reference
	}
	return r
}

// withProcessorTime returns the row with its processor time set. The argument each is the processor time per item, and step is the result of
// calibrate. Both are in microseconds.
func (r Row) withProcessorTime(each, step float64) Row {
	r.Processor, r.ProcessorRatio = each, each/step
	return r
}

// findRow returns the row with this key, or an empty row.
func findRow(rows []Row, key string) Row {
	if i := slices.IndexFunc(rows, func(r Row) bool { return r.Key == key }); i >= 0 {
		return rows[i]
	}
	return Row{}
}

// muchStolen is the CPU steal, in percent, from which Print mentions it in a result's note. That much steal makes the 99th percentiles worse.
const muchStolen = 1

// Print writes the benchmark's figures as a table.
func Print(w io.Writer, rows []Row) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "WHAT\tOURS\tUNIT\tPROCESSOR TIME EACH\tREFERENCE\tRATIO\tREFERENCE IS")
	for _, r := range rows {
		processor, reference, ratio := "-", "-", "-"
		if r.Processor != 0 {
			processor = formatNumber(r.Processor) + " µs"
		}
		if r.Reference != 0 {
			reference, ratio = formatNumber(r.Reference), fmt.Sprintf("%.2f", r.Ratio)
		}
		note := r.Note
		if r.Stolen >= muchStolen {
			note = strings.TrimPrefix(fmt.Sprintf("%s; CPU steal %.0f %% in this part", note, r.Stolen), "; ")
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, formatNumber(r.Value), r.Unit, processor, reference, ratio, note)
	}
	return t.Flush()
}

// formatNumber formats a figure with a precision that suits its size.
func formatNumber(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.2fM", v/1e6)
	case v >= 1e4:
		return fmt.Sprintf("%.0fk", v/1e3)
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

// Write writes the benchmark's figures as JSON to a file, making its folder.
func Write(file string, rows []Row) error {
	b, err := json.MarshalIndent(rows, "", "  ")
	if err != nil {
		return fmt.Errorf("encode figures: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return fmt.Errorf("write figures: %w", err)
	}
	if err := os.WriteFile(file, append(b, '\n'), 0o644); err != nil {
		return fmt.Errorf("write figures: %w", err)
	}
	return nil
}
