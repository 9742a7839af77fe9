package membership

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
)

// Encryption configures the encryption of gossip. The zero value means clear text only.
//
// A running cluster switches from clear text to encrypted gossip in three steps: set Keys and TakeClear, then also set Seal, then
// unset TakeClear. Finish each step on all nodes before the next one.
type Encryption struct {
	Keys      [][]byte // AES keys of 16, 24 or 32 octets; the first key encrypts, and all keys decrypt; see ReadKeys
	Seal      bool     // encrypt the messages that this node sends
	TakeClear bool     // also accept messages in clear text, and report each one to Config.Clear
}

// SetEncryption changes the gossip keys and how they are used. The change applies from the next message, without interrupting
// gossip. After an error the previous settings stay in use.
func (g *Gossip) SetEncryption(e Encryption) error {
	r, err := newRing(g.cfg.Cluster, e)
	if err != nil {
		return fmt.Errorf("gossip encryption: %w", err)
	}
	g.ring.Store(r)
	return nil
}

// ring is an Encryption with its ciphers prepared. It is immutable.
type ring struct {
	label     string        // authenticated with each message, so that other clusters reject the message
	keys      []cipher.AEAD // the first key encrypts, and all keys decrypt
	seals     bool          // encrypt outgoing messages
	takeClear bool          // accept incoming clear text
	counts    bool          // report accepted clear text to Config.Clear
}

func newRing(label string, e Encryption) (*ring, error) {
	switch {
	case len(e.Keys) == 0 && e.Seal:
		return nil, errors.New("there is no key to seal with")
	case len(e.Keys) > 0 && !e.Seal && !e.TakeClear:
		return nil, errors.New("a node that sends clear text must take it too, or no two nodes hear each other")
	}
	r := &ring{label: label, seals: e.Seal, takeClear: e.TakeClear || len(e.Keys) == 0, counts: e.TakeClear}
	for _, key := range e.Keys {
		if err := checkKey(key); err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		r.keys = append(r.keys, aead)
	}
	return r, nil
}
