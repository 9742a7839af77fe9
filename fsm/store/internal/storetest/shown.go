package storetest

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Shown is a client as a view shows it, with what the model knows of it.
type Shown struct {
	Home    string
	DUID    string
	Entries []ShownEntry
}

// ShownEntry is an entry of a Shown.
type ShownEntry struct {
	Kind             binding.Kind
	State            binding.State
	Prefix           string
	IAID             uint32
	Preferred, Valid uint32
	LT, Changed      binding.Time
	Source           string
	Chain, Options   string
}

// ShowClient copies a client out of a view.
func ShowClient(v *store.View, c *binding.Client) Shown {
	s := Shown{Home: string(v.Links().Identity(c.Link)), DUID: string(c.DUID)}
	for _, e := range c.Entries {
		s.Entries = append(s.Entries, ShownEntry{e.Kind, e.State, e.Prefix.String(), e.IAID, e.Preferred, e.Valid, e.LastTransaction,
			e.Changed, v.SourceName(e.Source), string(e.Chain), string(e.Options)})
	}
	return s
}

// Collect reads a cursor to its end.
func Collect(v *store.View, c interface{ Next(*binding.Client) bool }) (out []Shown) {
	var cl binding.Client
	for c.Next(&cl) {
		out = append(out, ShowClient(v, &cl))
	}
	return out
}
