package bench

import "slices"

// turns is how many times a measurement and its reference are repeated. They alternate, so that other load on the machine affects both.
const turns = 3

// inTurns repeats a measurement and records the mean of each result. measure must return the same keys each time. Row.Noise is left at 0, because a
// p99 varies so much between repetitions that the comparison with the baseline would become too tolerant.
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

// pairOrder returns in which order a measurement (0) and its reference (1) take their turns. Neither is always the first.
func pairOrder() []int { return []int{0, 1, 1, 0, 0, 1} }

// comparePairs returns each figure from the pair of turns that has the median ratio, so that one disturbed turn changes nothing. measured has
// the rows of each turn, for the measurement and for its reference.
func comparePairs(measured [2][][]Row, reference string) (out []Row) {
	for i, first := range measured[0][0] {
		var values, references, ratios samples
		for turn := range measured[0] {
			ours, theirs := measured[0][turn][i].Value, measured[1][turn][i].Value
			values, references, ratios = append(values, ours), append(references, theirs), append(ratios, ours/theirs)
		}
		median := max(slices.Index(ratios, ratios.median()), 0) // a small run may take no measurable processor time
		r := row(first.Key, first.Name, values[median], first.Unit, references[median], reference)
		if !slices.Contains(references, 0) && !slices.Contains(values, 0) {
			r.Noise = values.noise(references)
		}
		out = append(out, r)
	}
	return out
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

// noise returns how much the ratios s[i]/reference[i] vary. The result is half of the difference between the highest and the lowest ratio, divided
// by the mean ratio.
func (s samples) noise(reference samples) float64 {
	ratios := make(samples, len(s))
	for i := range s {
		ratios[i] = s[i] / reference[i]
	}
	return (slices.Max(ratios) - slices.Min(ratios)) / 2 / ratios.mean()
}
