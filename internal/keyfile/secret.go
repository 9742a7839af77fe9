package keyfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/leasehold/leasehold/feed/text"
)

// maxPassword is how long a password file may be, in octets.
const maxPassword = 4096

// ReadPassword returns the password in a file of at most 4,096 octets, decoded as by text.NewReader. Line ends behind it are not part of it.
func ReadPassword(name string) (string, error) {
	raw, err := readAtMost(name, maxPassword)
	if err == nil {
		raw, err = io.ReadAll(text.NewReader(bytes.NewReader(raw)))
	}
	if err != nil {
		return "", fmt.Errorf("read password: %w", err)
	}
	return strings.TrimRight(strings.ReplaceAll(string(raw), text.Mark, ""), "\n"), nil
}

// ReadKeys returns the text of a file of at most limit octets in which only ASCII counts, such as keys in base64. Lines end with LF. The
// file may be joined from parts in UTF-8 and UTF-16, each with or without a byte-order mark: `>>` of PowerShell appends UTF-16 to any file.
func ReadKeys(name string, limit int64) (string, error) {
	raw, err := readAtMost(name, limit)
	return ascii(raw), err
}

// ascii needs no decoder, and so no single encoding: UTF-16 writes an ASCII character as its octet and a zero.
func ascii(raw []byte) string {
	plain := strings.NewReplacer("\x00", "", text.Mark, "", "\xff\xfe", "", "\xfe\xff", "").Replace(string(raw))
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(plain)
}

// readAtMost returns the octets of a file or a pipe, or an error if there are more than limit.
func readAtMost(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read
	raw, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(raw)) > limit {
		return nil, fmt.Errorf("%s is longer than %d octets", name, limit)
	}
	return raw, nil
}
