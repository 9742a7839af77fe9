package storage

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// revokedFile is in the data directory of a node whose certificate the other nodes have refused. It has the CertificateID.
const revokedFile = "revoked.txt"

// CertificateID is the SHA-256 of a certificate, in hexadecimal.
type CertificateID string

// IDOf returns the CertificateID of a certificate.
func IDOf(c *x509.Certificate) CertificateID {
	return CertificateID(fmt.Sprintf("%x", sha256.Sum256(c.Raw)))
}

// LoadRevoked returns what SaveRevoked has saved in a data directory, or nil.
func LoadRevoked(dir string) (*CertificateID, error) {
	text, err := os.ReadFile(filepath.Join(dir, revokedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("check whether the node's certificate is revoked: %w", err)
	}
	return new(CertificateID(strings.TrimSpace(string(text)))), nil
}

// SaveRevoked notes in a data directory that the node's certificate is revoked. With nil it removes that note.
func SaveRevoked(dir string, id *CertificateID) error {
	if id == nil {
		return os.RemoveAll(filepath.Join(dir, revokedFile))
	}
	return replaceFile(filepath.Join(dir, revokedFile), []byte(*id+"\n"))
}
