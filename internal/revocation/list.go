package revocation

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// MaxEntries is how many entries a list may have.
const MaxEntries = 2000

// ErrFull says that a list has MaxEntries entries, none of which has ended.
var ErrFull = errors.New("the list of revoked certificates is full")

// List is the revoked certificates, in the order of their revocation.
type List []Entry

// document is the stored form of a list.
type document struct {
	Entries List `json:"entries"`
}

// Decode reads what Encode wrote. No data is an empty list.
func Decode(data []byte) (List, error) {
	var d document
	if len(data) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, fmt.Errorf("decode the list of revoked certificates: %w", err)
	}
	return d.Entries, nil
}

// Encode returns the list as the data of a document.
func (l List) Encode() ([]byte, error) { return json.Marshal(document{l}) }

// With returns the list with one more entry, unless it has that one already. Earlier entries for the same holder stay, so that they still
// count if this one is taken back.
//
// Entries of certificates that have ended are dropped only to make room: a node whose own certificate has ended accepts others that have.
func (l List) With(e Entry) (List, error) {
	if slices.ContainsFunc(l, func(old Entry) bool {
		return old.Digest == e.Digest && old.Holder() == e.Holder() && old.Before.Equal(e.Before)
	}) {
		return l, nil
	}
	l = slices.Clone(l)
	if len(l) >= MaxEntries {
		l = slices.DeleteFunc(l, func(old Entry) bool { return old.Digest != "" && old.NotAfter.Before(e.Time) })
	}
	if len(l) >= MaxEntries {
		return nil, fmt.Errorf("%w: it has %d entries; remove those of certificates that have ended with `leasehold tls unrevoke`, or use a CRL", ErrFull, len(l))
	}
	return append(l, e), nil
}

// Without takes back the newest entry that e names, and returns the remaining entries and the removed one; ok is false if there is none.
// With a digest, e names that certificate's entry. Else it names the entries for its holder, or the certificate whose serial number is
// e.Name. Only one goes: taking back a mistake must not open the door for a key that was lost earlier.
func (l List) Without(e Entry) (left List, removed Entry, ok bool) {
	for i, old := range slices.Backward(l) {
		named := old.Digest == e.Digest
		if e.Digest == "" {
			named = named && old.hasName(e.Name) && (e.Role == "" || e.Role == old.Role) || old.Digest != "" && strings.EqualFold(old.Serial, e.Name)
		}
		if named {
			return slices.Concat(l[:i], l[i+1:]), old, true
		}
	}
	return l, Entry{}, false
}
