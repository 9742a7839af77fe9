package histories

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// count is the number of histories that have a certain fault: at the old level, at the new level, and only at the new level.
type count struct{ old, new, onlyNew int }

type tally map[fault]count

func (t tally) add(v verdicts) {
	for _, f := range allFaults() {
		c := t[f]
		if v.old.faults[f] {
			c.old++
		}
		if v.new.faults[f] {
			c.new++
		}
		if v.isOnlyNew(f) {
			c.onlyNew++
		}
		t[f] = c
	}
}

func (v verdicts) isOnlyNew(f fault) bool { return v.new.faults[f] && !v.old.faults[f] }

// table is the printed result of TestCounts. It has a column for each fault.
type table struct{ rows []string }

func (t *table) addRow(name string, cell func(fault) string) {
	cells := []string{name}
	for _, f := range allFaults() {
		cells = append(cells, cell(f))
	}
	t.rows = append(t.rows, strings.Join(cells, "\t")+"\t\n")
}

func (t *table) addHead(name string) {
	t.addRow(name, func(f fault) string { return string(f) })
}

func (t *table) addCounts(name string, counts tally) {
	t.addRow(name, func(f fault) string { return fmt.Sprintf("%d/%d", counts[f].old, counts[f].new) })
}

func (t *table) addSum(name string, counts tally) {
	t.addCounts(name, counts)
	t.addRow(fmt.Sprint("only at ", newLevel), func(f fault) string { return fmt.Sprint(counts[f].onlyNew) })
}

func (t *table) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	if _, err := io.WriteString(w, strings.Join(t.rows, "")); err != nil {
		return err
	}
	return w.Flush()
}
