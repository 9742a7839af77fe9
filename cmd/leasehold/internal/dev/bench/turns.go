package bench

import "slices"

// turns is how often a measurement and its reference alternate, so that other load on the machine affects both.
const turns = 3

// inTurns repeats a measurement and notes the mean of each figure. measure must return the same keys each time. The rows get no Noise, because
// a p99 may differ by factors between turns, and that would widen their limits.
func (m *benchRun) inTurns(measure func() ([]Row, error)) error {
	all := make([][]Row, turns)
	for i := range all {
		var err error
		if all[i], err = measure(); err != nil {
			return err
		}
	}
	for _, r := range meanRows(all) {
		m.note(r)
	}
	return nil
}

// meanRows returns the mean of each figure over several turns. Names and notes come from the last turn.
func meanRows(all [][]Row) (out []Row) {
	for i, last := range all[len(all)-1] {
		var values, references, processor, processorRatio samples
		for _, turn := range all {
			r := turn[i]
			values, references = append(values, r.Value), append(references, r.Reference)
			processor, processorRatio = append(processor, r.Processor), append(processorRatio, r.ProcessorRatio)
		}
		r := row(last.Key, last.Name, values.mean(), last.Unit, references.mean(), last.Note)
		r.Processor, r.ProcessorRatio = processor.mean(), processorRatio.mean()
		out = append(out, r)
	}
	return out
}

// samples holds the results of one measurement, one for each turn.
type samples []float64

func (s samples) mean() float64 {
	sum := 0.0
	for _, v := range s {
		sum += v
	}
	return sum / float64(max(1, len(s)))
}

func (s samples) median() float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }

// noise returns the relative deviation of the ratios s[i]/reference[i]: half of their range, divided by their mean.
func (s samples) noise(reference samples) float64 {
	ratios := make(samples, len(s))
	for i := range s {
		ratios[i] = s[i] / reference[i]
	}
	return (slices.Max(ratios) - slices.Min(ratios)) / 2 / ratios.mean()
}
