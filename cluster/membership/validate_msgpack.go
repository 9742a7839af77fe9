package membership

import (
	"encoding/binary"
	"errors"
	"io"
)

// errExtension rejects MessagePack extensions, which memberlist never sends. The decoder allocates memory for a time extension
// before reading it, so ten octets could make it allocate 4 GiB.
var errExtension = errors.New("it has a MessagePack extension")

// checkPlain reads one MessagePack value, including nested values, and fails if it contains an extension.
func checkPlain(r io.Reader) error {
	for left := 1; left > 0; left-- {
		c, err := number(r, 1)
		var octets, values int // how many octets and nested values follow
		switch {
		case err != nil:
		case c <= 0x7f, c >= 0xe0, c == 0xc0, c == 0xc2, c == 0xc3: // small integers, nil, false, true
		case c <= 0x8f:
			values = 2 * (c & 0x0f) // of a map
		case c <= 0x9f:
			values = c & 0x0f // of an array
		case c <= 0xbf:
			octets = c & 0x1f // of a string
		case c >= 0xc4 && c <= 0xc6: // binary
			octets, err = number(r, 1<<(c-0xc4))
		case c == 0xca, c == 0xcb: // floating point
			octets = 4 << (c - 0xca)
		case c >= 0xcc && c <= 0xd3: // integers, without and with a sign
			octets = 1 << (c & 3)
		case c >= 0xd9 && c <= 0xdb: // strings
			octets, err = number(r, 1<<(c-0xd9))
		case c == 0xdc, c == 0xdd: // arrays
			values, err = number(r, 2<<(c-0xdc))
		case c == 0xde, c == 0xdf: // maps
			values, err = number(r, 2<<(c-0xde))
			values *= 2
		default:
			err = errExtension
		}
		if err == nil {
			_, err = io.CopyN(io.Discard, r, int64(octets))
		}
		if err != nil {
			return err
		}
		left += values
	}
	return nil
}

// number reads a big-endian number of 1, 2 or 4 octets.
func number(r io.Reader, octets int) (int, error) {
	var b [4]byte
	_, err := io.ReadFull(r, b[4-octets:])
	return int(binary.BigEndian.Uint32(b[:])), err
}
