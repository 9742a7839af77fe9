package btree

const (
	MaxFree      = maxFree
	PageSize     = pageSize
	PairLeafSize = pairLeafSize
)

func (e *Epochs) Pins() []*Pin      { return e.pins }
func (e *Epochs) FreePages() []Page { return e.free.pages }
func (e *Epochs) UsedPages() int    { return e.pages.Used() }
func (e *Epochs) UsedLeaves() int   { return e.leaves.Used() }
func (p *Pin) RetiredPages() []Page { return p.retired.pages }
func (p Page) Epoch() uint64        { return p.epoch() }
func (p Page) Used() int            { return p.used() }
