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

// Store has the list that is in force on a node. Any number of goroutines may use it. Make one with Open.
type Store struct {
	path    string
	changed func()
	current atomic.Pointer[indexed]

	mu      sync.Mutex // held by Take
	unsaved bool       // the file is older than current
}

// indexed is a copy in which a handshake finds its certificate without a search.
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

// Open reads the copy in a data directory, if there is one. changed is called whenever another list has come into force.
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

// Check returns an error that wraps certificate.ErrRevoked if the list in force has a certificate. role is as for Entry.Covers.
func (s *Store) Check(c *x509.Certificate, role string) error {
	x := s.current.Load()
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

// Take puts a copy into force and saves it, unless a newer one is in force: a node that replays its log passes the
// older ones again. After an error the copy is in force but not saved, and the next call tries again.
func (s *Store) Take(c Copy) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if have := s.Current(); c.ChangedMS > have.ChangedMS || c.ChangedMS == have.ChangedMS && c.Version > have.Version {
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
	f, err := os.OpenFile(s.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(raw)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), s.path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(s.path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
