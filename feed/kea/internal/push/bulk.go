package push

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// MaxFailed is the most leases that an answer lists as failed, so that a request full of bad leases gets a short answer.
const MaxFailed = 100

// failedLease is a lease that cannot be used, in the format of Kea's answer to lease6-bulk-apply.
type failedLease struct {
	Type    json.RawMessage `json:"type,omitempty"`
	Address json.RawMessage `json:"ip-address,omitempty"`
	Subnet  json.RawMessage `json:"subnet-id,omitempty"`
	Result  int             `json:"result"`
	Message string          `json:"error-message"`
}

// failures has the failed leases of one request.
type failures struct {
	Leases  []failedLease `json:"failed-leases,omitempty"`
	Deleted []failedLease `json:"failed-deleted-leases,omitempty"`
	count   int
}

// add counts a failed lease, and appends it to one of the two lists unless MaxFailed is reached.
func (f *failures) add(listed *[]failedLease, text json.RawMessage, err error) {
	if f.count++; f.count <= MaxFailed {
		*listed = append(*listed, describeFailure(text, err))
	}
}

// rawList is a JSON list of lease6-bulk-apply. It is not split into a slice, because it may have very many small elements.
type rawList json.RawMessage

// UnmarshalJSON accepts a list or null.
func (l *rawList) UnmarshalJSON(text []byte) error {
	text = bytes.TrimSpace(text)
	switch {
	case bytes.Equal(text, []byte("null")):
		*l = nil
	case bytes.HasPrefix(text, []byte{'['}):
		*l = bytes.Clone(text)
	default:
		return fmt.Errorf("%w: %.20q in place of a list of leases", scan.ErrJSON, text)
	}
	return nil
}

// each calls f for each element. text is valid only until f returns.
func (l rawList) each(f func(i int, text json.RawMessage)) error {
	if len(l) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(l))
	if _, err := d.Token(); err != nil {
		return err
	}
	var text json.RawMessage
	for i := 0; d.More(); i++ {
		if err := d.Decode(&text); err != nil {
			return err
		}
		f(i, text)
	}
	return nil
}

// describeFailure returns the entry for a failed lease, with those of its members that can be read.
func describeFailure(text json.RawMessage, err error) failedLease {
	const maxEcho = 100 // octets of the longest member that is sent back
	var f failedLease
	if json.Unmarshal(text, &f) != nil {
		f = failedLease{}
	}
	for _, member := range []*json.RawMessage{&f.Type, &f.Address, &f.Subnet} {
		if len(*member) > maxEcho {
			*member = nil
		}
	}
	f.Result, f.Message = resultError, err.Error()
	return f
}
