package policydoc

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/fsm"
)

// Encode returns a policy as the cluster stores it: JSON, compressed with gzip. The version is the document's own.
func Encode(p config.Policy) ([]byte, error) {
	p.Version = 0
	return Compress(p)
}

// Compress returns the JSON form of v as one gzip member.
func Compress(v any) ([]byte, error) {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // fails only for a wrong level
	if err := json.NewEncoder(w).Encode(v); err != nil {
		return nil, fmt.Errorf("encode the policy: %w", err)
	}
	err := w.Close()
	return b.Bytes(), err
}

// Decode returns the policy in a document of the cluster.
func Decode(d fsm.Document) (p config.Policy, err error) {
	r, err := gzip.NewReader(bytes.NewReader(d.Data))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, config.MaxPolicy)).Decode(&p)
	}
	if err != nil {
		return config.Policy{}, fmt.Errorf("decode version %d of the policy: %w", d.Version, err)
	}
	p.Version = d.Version
	return p, nil
}

// FromJSON reads a policy from a call. A key that is not known is an error: it may be meant to restrict a requestor.
func FromJSON(b []byte) (p config.Policy, err error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		return config.Policy{}, fmt.Errorf("read the policy: %w", err)
	}
	return p, nil
}
