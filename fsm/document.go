package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Limits on a document.
const (
	MaxDocument = 2 << 20 // maximum octets of Document.Data
	MaxAuthor   = 255     // maximum octets of Document.Author

	maxDocumentEntry = entryHeader + 3*binary.MaxVarintLen64 + 1 + MaxAuthor + MaxDocument
)

// ErrOutdated is the error for a document change that is not based on the newest version.
var ErrOutdated = errors.New("the document has changed meanwhile")

// DocumentKind says what a document is for.
type DocumentKind uint8

// The kinds of document. Their numbers are in logs and snapshots, and never change.
const (
	DocumentPolicy      DocumentKind = iota // which requestors may query, and which data they get
	DocumentRevocations                     // the list of revoked certificates
	DocumentKinds                           // the number of kinds
)

// Document is versioned data that operators set for the whole cluster, such as the policy. The state machine stores the data without
// parsing it, so applying the log does not depend on how a document is validated.
type Document struct {
	Version uint64       // grows by 1 with each change; 0 if the document was never set
	Author  string       // author of the last change
	Time    binding.Time // cluster time of the last change
	Data    []byte       // the content; it is shared, so the caller must not change it
}

// documents are the newest documents. They are replaced as a whole, so readers need no lock.
type documents struct {
	byKind   [DocumentKinds]Document
	replaced chan struct{} // closed when a document changes
}

// Document returns the newest version of the document of this kind that this node has applied.
func (f *FSM) Document(kind DocumentKind) Document { return f.documents.Load().byKind[kind] }

// DocumentsChanged returns a channel that is closed at the next change of any document. Call it before reading a document, so that no
// change is missed.
func (f *FSM) DocumentsChanged() <-chan struct{} { return f.documents.Load().replaced }

func (f *FSM) setDocuments(byKind [DocumentKinds]Document) {
	if old := f.documents.Swap(&documents{byKind, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}

// AppendDocument appends a log entry that replaces a document. The entry takes effect only if d.Version is the current version plus 1;
// otherwise Result.Err wraps ErrOutdated. d.Time is ignored. The returned error wraps binding.ErrInvalid.
//
// The entry's payload consists of the kind (1 octet), the version (a varint), the author and the data. Author and data are each preceded by
// their length, a varint.
func AppendDocument(dst []byte, kind DocumentKind, d Document) ([]byte, error) {
	switch {
	case kind >= DocumentKinds:
		return dst, fmt.Errorf("document entry: %w: kind %d", binding.ErrInvalid, kind)
	case len(d.Author) > MaxAuthor:
		return dst, fmt.Errorf("document entry: %w: author of %d octets, want at most %d", binding.ErrInvalid, len(d.Author), MaxAuthor)
	case len(d.Data) > MaxDocument:
		return dst, fmt.Errorf("document entry: %w: %d octets, want at most %d", binding.ErrInvalid, len(d.Data), MaxDocument)
	}
	return d.append(append(appendEntryHeader(dst, TypeDocument), byte(kind))), nil
}

func (d Document) append(dst []byte) []byte {
	return appendText(appendText(binary.AppendUvarint(dst, d.Version), d.Author), d.Data)
}

func (c *cursor) document() Document {
	return Document{Version: c.uvarint("version"), Author: string(c.octets(MaxAuthor, "author")), Data: bytes.Clone(c.octets(MaxDocument, "document"))}
}

func (f *FSM) applyDocument(e opened, r *Result) error {
	c := newCursor(e.payload)
	kind := DocumentKind(c.octet("kind"))
	if kind >= DocumentKinds {
		c.fail("kind")
	}
	d := c.document()
	if err := c.err(); err != nil {
		return err
	}
	f.store.Load().Advance(r.Index, r.Clock)
	all := f.documents.Load().byKind
	if now := all[kind].Version; d.Version != now+1 {
		r.Err = fmt.Errorf("%w: it has version %d", ErrOutdated, now)
		return nil
	}
	d.Time = r.Clock
	all[kind] = d
	f.setDocuments(all)
	return nil
}

// maxDocumentsSection is how large the documents of a snapshot can be.
const maxDocumentsSection = int64(DocumentKinds) * maxDocumentEntry

// append appends the documents for a snapshot, in the order of their kinds: each as in its log entry without the kind, then its time, 8 octets.
func (all *documents) append(dst []byte) []byte {
	for _, d := range all.byKind {
		dst = binary.BigEndian.AppendUint64(d.append(dst), uint64(d.Time))
	}
	return dst
}

func parseDocuments(b []byte) (all [DocumentKinds]Document, err error) {
	c := newCursor(b)
	for kind := range all {
		all[kind] = c.document()
		all[kind].Time = binding.Time(c.uint64("time"))
	}
	return all, c.err()
}
