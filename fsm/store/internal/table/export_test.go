package table

const (
	Crowd     = crowd
	FirstPart = firstPart
	NextPart  = nextPart
)

func (t *Table) Crowded() holders       { return t.crowded }
func (t *Table) Spots() map[spot]uint32 { return t.census.spots }
