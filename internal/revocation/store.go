package revocation

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/certificate"
)

// File is the name of a node's copy of the list, in its data directory.
const File = "revoked.json"

// Copy is one version of a cluster's list. Its JSON form is the file.
type Copy struct {
	Version uint64 `json:"version"`
	// ChangedMS is the cluster time of that version, in milliseconds since 1970. Copies are compared by it first: a recovered cluster may
	// use the numbers of lost versions again.
	ChangedMS int64 `json:"changed_ms"`
	Entries   List  `json:"entries"`
}

func (c Copy) newerThan(other Copy) bool {
	return c.ChangedMS > other.ChangedMS || c.ChangedMS == other.ChangedMS && c.Version > other.Version
}

// Store holds the revocation list that a node currently applies. It is safe for concurrent use. Create it with Open.
type Store struct {
	path    string
	changed func()
	current atomic.Pointer[indexed]
	assumed atomic.Pointer[indexed] // see Assume; may be nil

	mu      sync.Mutex // held by Take
	unsaved bool       // the file is older than current
}

// indexed is a copy of the list with an index, so that a TLS handshake need not search the list.
type indexed struct {
	Copy
	byKey map[string][]Entry // by digest, and by folded name
}

func index(c Copy) *indexed {
	x := &indexed{c, map[string][]Entry{}}
	for _, e := range c.Entries {
		key := e.Digest
		if key == "" {
			key = certificate.Fold(e.Name)
		}
		x.byKey[key] = append(x.byKey[key], e)
	}
	return x
}

// Open reads the copy of the list in a data directory, if there is one. The callback changed is called each time a newer list takes effect.
func Open(dataDir string, changed func()) (*Store, error) {
	s := &Store{path: filepath.Join(dataDir, File), changed: changed}
	var c Copy
	if raw, err := os.ReadFile(s.path); err == nil {
		if err := json.Unmarshal(raw, &c); err != nil {
			return nil, fmt.Errorf("%s is damaged; remove it, and the node gets the revoked certificates from the cluster again: %w", s.path, err)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the revoked certificates: %w", err)
	}
	s.current.Store(index(c))
	return s, nil
}

// Current returns the list in force. The caller must not change its entries.
func (s *Store) Current() Copy { return s.current.Load().Copy }

// Check returns an error that wraps certificate.ErrRevoked if the current list revokes the certificate. role is as for Entry.Covers.
func (s *Store) Check(c *x509.Certificate, role string) error {
	x := s.current.Load()
	if assumed := s.assumed.Load(); role == Relay && assumed != nil && assumed.newerThan(x.Copy) {
		x = assumed
	}
	if len(x.Entries) == 0 {
		return nil
	}
	_, names := holder(c, role)
	for _, key := range append(names, digest(c)) {
		for _, e := range x.byKey[certificate.Fold(key)] {
			if e.Covers(c, role) {
				return fmt.Errorf("%w: `leasehold tls revoked` lists %s", certificate.ErrRevoked, e)
			}
		}
	}
	return nil
}

// Assume checks relays against c for as long as it is newer than the current list. c may never be committed, so it is not saved, and shuts out
// no node. The zero Copy takes it back.
func (s *Store) Assume(c Copy) {
	s.assumed.Store(index(c))
	s.changed()
}

// Take makes c the current list and saves it, unless the current list is newer: a node that replays its log sees older lists again. After an
// error, c is the current list but is not saved; the next call tries to save it again.
func (s *Store) Take(c Copy) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.newerThan(s.Current()) {
		s.current.Store(index(c))
		s.unsaved = true
		s.changed()
	}
	if !s.unsaved {
		return nil
	}
	if err := s.save(); err != nil {
		return fmt.Errorf("save the revoked certificates: %w", err)
	}
	s.unsaved = false
	return nil
}

// save replaces the file so that a crash leaves the old or the new one.
func (s *Store) save() error {
	raw, err := json.Marshal(s.Current())
	if err != nil {
		return err
	}
	return atomicfile.WriteSynced(s.path, raw, 0o640)
}
