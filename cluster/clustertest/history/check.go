package history

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrUndecided means that the check of a history timed out without a result.
var ErrUndecided = errors.New("history not decided in time")

// Violation is the error for a group whose history is not linearizable.
type Violation struct {
	Group int
	// Culprit describes the first read that makes the history non-linearizable. Reads are ordered by the time at which they returned.
	// Culprit is empty if the writes alone are not linearizable.
	Culprit string
	// Around describes up to 40 operations that ran at the same time as the read in Culprit. If Culprit is empty, Around describes up
	// to 40 writes.
	Around []string
}

// Error names the group and the read that breaks linearizability (Culprit), and lists the operations in Around.
func (v *Violation) Error() string {
	what := v.Culprit
	if what == "" {
		what = "the writes alone"
	}
	return fmt.Sprintf("group %d is not linearizable: no order explains %s; around it:\n\t%s", v.Group, what, strings.Join(v.Around, "\n\t"))
}

// Check verifies that the history of every group is linearizable. timeout applies to each group separately. The returned error
// joins one error for each group that fails: a *Violation, or an error that wraps ErrUndecided.
func (r *Recorder) Check(timeout time.Duration) error {
	var errs []error
	for i := range r.groups {
		g := &r.groups[i]
		g.mu.Lock()
		ops := slices.Clone(g.ops)
		g.mu.Unlock()
		switch decide(g.initial, ops, timeout) {
		case porcupine.Ok:
		case porcupine.Unknown:
			errs = append(errs, fmt.Errorf("group %d of %d operations: %w", i, len(ops), ErrUndecided))
		default:
			errs = append(errs, explain(i, g.initial, ops, timeout))
		}
	}
	return errors.Join(errs...)
}

// quick is the timeout of porcupine's first attempt, on the history without narrowed times.
const quick = 2 * time.Second

// decide checks a history with porcupine. If that times out, it searches for an order with a witness, and lets porcupine verify
// this order.
func decide(initial Versions, ops []operation, timeout time.Duration) porcupine.CheckResult {
	ops = prune(ops)
	verdict := ask(initial, ops, min(quick, timeout))
	if verdict != porcupine.Unknown {
		return verdict
	}
	order, found, decided := find(initial, ops, timeout)
	switch {
	case !decided:
		return porcupine.Unknown
	case !found:
		return porcupine.Illegal
	}
	return ask(initial, narrowed(ops, order), timeout)
}

// ask runs porcupine. A write with an unknown outcome is treated as returning after all other operations.
func ask(initial Versions, ops []operation, timeout time.Duration) porcupine.CheckResult {
	history := make([]porcupine.Operation, len(ops))
	for i := range ops {
		o := &ops[i]
		history[i] = porcupine.Operation{ClientId: o.client, Input: o, Call: int64(o.call), Return: int64(o.ret)}
		if o.unknown {
			history[i].Return = math.MaxInt64
		}
	}
	return porcupine.CheckOperationsTimeout(model(initial), history, timeout)
}

// explainTimeout bounds each step of the search for a culprit.
const explainTimeout = 5 * time.Second

// explain builds the Violation, with the first read that makes the history non-linearizable.
func explain(index int, initial Versions, ops []operation, timeout time.Duration) *Violation {
	var writes, reads []operation
	for _, o := range ops {
		if o.write != nil {
			writes = append(writes, o)
		} else {
			reads = append(reads, o)
		}
	}
	slices.SortFunc(reads, func(a, b operation) int { return cmp.Compare(a.ret, b.ret) })
	with := func(n int) bool {
		return decide(initial, append(slices.Clone(writes), reads[:n]...), min(timeout, explainTimeout)) == porcupine.Ok
	}
	v := &Violation{Group: index}
	from, to := time.Duration(math.MinInt64), time.Duration(math.MaxInt64)
	if with(0) && len(reads) > 0 {
		low, high := 0, len(reads) // linearizable with the first low reads, but not with the first high
		for high-low > 1 {
			if middle := (low + high) / 2; with(middle) {
				low = middle
			} else {
				high = middle
			}
		}
		culprit := &reads[low]
		v.Culprit, from, to = culprit.String(), culprit.call, culprit.ret
	}
	slices.SortFunc(ops, func(a, b operation) int { return cmp.Compare(a.call, b.call) })
	for i := range ops {
		if o := &ops[i]; (o.ret >= from || o.unknown) && o.call <= to && (v.Culprit != "" || o.write != nil) && len(v.Around) < 40 {
			v.Around = append(v.Around, o.String())
		}
	}
	return v
}
