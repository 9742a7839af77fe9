package record

const PackedInferred = packedInferred

func (p Packed) Inferred() bool { return p.inferred() }
