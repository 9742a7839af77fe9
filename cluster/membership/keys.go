package membership

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/internal/keyfile"
)

const (
	maxKeys     = 8       // keys in a key file; an undecryptable message is tried with every key
	maxKeysFile = 1 << 16 // size limit of a key file, in octets
)

// NewKey returns a random gossip key of 32 octets in base64, for use as a line of a key file.
func NewKey() string {
	var key [32]byte
	_, _ = rand.Read(key[:]) // it never fails
	return base64.StdEncoding.EncodeToString(key[:])
}

// ReadKeys reads 1 to 8 gossip keys for Encryption from a file. Each line holds one key of 16, 24 or 32 octets in base64. A #
// starts a comment, and empty lines are ignored. Errors name the file and the line, and never show a key.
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
