package membership

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/internal/keyfile"
)

const (
	maxKeys     = 8       // in a key file: each costs a try for every message that none opens
	maxKeysFile = 1 << 16 // octets
)

// NewKey makes a key for gossip, of 32 octets, as a line of a key file has it.
func NewKey() string {
	var key [32]byte
	_, _ = rand.Read(key[:]) // it never fails
	return base64.StdEncoding.EncodeToString(key[:])
}

// ReadKeys reads a file of gossip keys: 1 to 8 keys for Encryption, each a line with the base64 of 16, 24 or 32 octets. What
// follows # is a comment, and empty lines do not count. Errors name the file and the line, and never show a key.
func ReadKeys(path string) ([][]byte, error) {
	text, err := keyfile.ReadKeys(path, maxKeysFile)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %w", err)
	}
	var keys [][]byte
	line := 0
	for s := range strings.SplitSeq(text, "\n") {
		line++
		s, _, _ = strings.Cut(s, "#")
		s = strings.TrimSpace(s)
		if s == "" {
			continue
		}
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(s, "="))
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: the gossip key is not base64", path, line)
		}
		if err := checkKey(key); err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", path, line, err)
		}
		if keys = append(keys, key); len(keys) > maxKeys {
			return nil, fmt.Errorf("%s: line %d: more than %d gossip keys; remove those that no node uses any more", path, line, maxKeys)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s: it has no gossip key", path)
	}
	return keys, nil
}

func checkKey(key []byte) error {
	if n := len(key); n != 16 && n != 24 && n != 32 {
		return fmt.Errorf("the gossip key has %d octets, want 16, 24 or 32", n)
	}
	return nil
}
