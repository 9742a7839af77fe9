package bench

import "slices"

// turns is how often what is measured and its reference take turns, so that what the machine does besides weighs on both.
const turns = 3

// inTurns repeats a measurement, which gives the same figures each time, and notes their means. They get no Noise: that would
// widen their limits, and a p99 may differ by factors between turns.
func (m *benchRun) inTurns(measure func() ([]Row, error)) error {
	all := make([][]Row, turns)
	for i := range all {
		var err error
		if all[i], err = measure(); err != nil {
			return err
		}
	}
	for _, r := range means(all) {
		m.note(r)
	}
	return nil
}

// means joins the figures of several turns. The texts are those of the last turn.
func means(all [][]Row) (out []Row) {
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

// samples are what several turns of one measurement of the benchmark came to.
type samples []float64

func (s samples) mean() float64 {
	sum := 0.0
	for _, v := range s {
		sum += v
	}
	return sum / float64(max(1, len(s)))
}

func (s samples) median() float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }

// noise is how far the ratio to a reference of the benchmark, taken in the same turns, went from its mean, as a share of that.
func (s samples) noise(reference samples) float64 {
	ratios := make(samples, len(s))
	for i := range s {
		ratios[i] = s[i] / reference[i]
	}
	return (slices.Max(ratios) - slices.Min(ratios)) / 2 / ratios.mean()
}
