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

// Row is one figure of the ladder. Its JSON form is an element of bench/latest.json.
type Row struct {
	Key       string  `json:"key,omitempty"` // names the figure whatever its sizes are; before a dot: the part of the ladder
	Name      string  `json:"name"`
	Value     float64 `json:"value"`
	Unit      string  `json:"unit"`
	Reference float64 `json:"reference"` // in the same unit; 0 when there is none
	Ratio     float64 `json:"ratio"`     // value to reference; 0 when there is none
	Note      string  `json:"note,omitempty"`

	At             float64 `json:"at,omitempty"`              // the number of bindings, requestors or relays at which costs were measured that grow
	Noise          float64 `json:"noise,omitempty"`           // how far the ratio went from its mean between turns of this run, as a share
	Processor      float64 `json:"processor_us,omitempty"`    // processor time of the nodes' processes for one binding, message or query, in µs
	ProcessorRatio float64 `json:"processor_ratio,omitempty"` // that, to one step of the fixed piece of work that was timed in the same run
	Stolen         float64 `json:"stolen_percent,omitempty"`  // CPU steal during this part, in percent of the processors' time; not set by Against and Grow
}

// row makes a Row, a figure of the benchmark beside its reference, and works out its ratio.
func row(key, name string, value float64, unit string, reference float64, note string) Row {
	r := Row{Key: key, Name: name, Value: value, Unit: unit, Reference: reference, Note: note}
	if reference != 0 {
		r.Ratio = value / reference
	}
	return r
}

// costing adds how much processor time each of what is counted costs the measured nodes, and sets it beside a step of yardstick.
func (r Row) costing(each, step float64) Row {
	r.Processor, r.ProcessorRatio = each, each/step
	return r
}

// figure is the benchmark's row of a key, or an empty one.
func figure(rows []Row, key string) Row {
	if i := slices.IndexFunc(rows, func(r Row) bool { return r.Key == key }); i >= 0 {
		return rows[i]
	}
	return Row{}
}

// muchStolen is the CPU steal, in percent, above which a p99 gets worse.
const muchStolen = 1

// Print writes the benchmark's figures as a table.
func Print(w io.Writer, rows []Row) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "WHAT\tOURS\tUNIT\tPROCESSOR TIME EACH\tREFERENCE\tRATIO\tREFERENCE IS")
	for _, r := range rows {
		processor, reference, ratio := "-", "-", "-"
		if r.Processor != 0 {
			processor = number(r.Processor) + " µs"
		}
		if r.Reference != 0 {
			reference, ratio = number(r.Reference), fmt.Sprintf("%.2f", r.Ratio)
		}
		note := r.Note
		if r.Stolen >= muchStolen {
			note = strings.TrimPrefix(fmt.Sprintf("%s; CPU steal %.0f %% in this part", note, r.Stolen), "; ")
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, number(r.Value), r.Unit, processor, reference, ratio, note)
	}
	return t.Flush()
}

// number writes a figure of the benchmark with a precision that suits its size.
func number(v float64) string {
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
