package policy

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Limits on the former versions that the policy document keeps. They are needed because each change writes all former versions to the Raft log.
const (
	maxFormerVersions = 20
	maxFormerOctets   = 1 << 20
)

// formerVersion is an earlier version of the policy. It is stored as JSON.
type formerVersion struct {
	Version uint64       `json:"version"`
	Author  string       `json:"author"`
	Time    binding.Time `json:"time"`
	Data    []byte       `json:"data"` // from policydoc.Encode
}

// versions splits the policy document into one document for each version that it keeps. The current version is first.
//
// The former versions are stored in a second gzip member (RFC 1952 2.2) after the policy. Older releases stop reading before that member, so
// storing it does not need a new format level.
func versions(d fsm.Document) []fsm.Document {
	rest := bytes.NewReader(d.Data)
	r, err := gzip.NewReader(rest)
	if err == nil {
		r.Multistream(false)
		_, err = io.Copy(io.Discard, r)
	}
	d.Data = d.Data[:len(d.Data)-rest.Len()]
	all := []fsm.Document{d}
	var former []formerVersion
	if err != nil || r.Reset(rest) != nil || json.NewDecoder(r).Decode(&former) != nil {
		return all // an older release wrote the document
	}
	for _, f := range former {
		all = append(all, fsm.Document(f))
	}
	return all
}

// encodeWithHistory returns the data of the document that replaces old: the policy p, and as many former versions as fit.
func encodeWithHistory(old fsm.Document, p config.Policy) ([]byte, error) {
	data, err := policydoc.Encode(p)
	if err != nil {
		return nil, err
	}
	var former []formerVersion
	room := min(maxFormerOctets, (fsm.MaxDocument-len(data))*2/3) // base64 adds a third
	for _, d := range versions(old) {
		if room -= len(d.Data) + fsm.MaxAuthor; room < 0 || len(former) == maxFormerVersions {
			break
		}
		former = append(former, formerVersion(d))
	}
	history, err := policydoc.Compress(former)
	return append(data, history...), err
}

// history describes the versions of a document.
func (s *Store) history(all []fsm.Document) (out []*adminv1.PolicyVersion) {
	var newer *config.Policy
	for i, d := range all {
		out = append(out, &adminv1.PolicyVersion{Version: d.Version, Author: d.Author, ChangedMs: int64(d.Time)})
		p, err := s.Of(d)
		if err != nil { // the version is still listed, and `policy get` shows the error
			newer = nil
			continue
		}
		if newer != nil {
			out[i-1].Summary = policydoc.Summarize(policydoc.Diff(p, *newer))
		}
		newer = &p
	}
	return out
}
