package keyfile

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/leasehold/leasehold/feed/text"
)

// maxPassword is how long a password file may be, in octets.
const maxPassword = 4096

// ReadPassword returns the password in a file of at most 4,096 octets. The text is decoded as by ReadKeys. Line ends after the password are removed.
func ReadPassword(name string) (string, error) {
	password, err := ReadKeys(name, maxPassword)
	if err != nil {
		return "", fmt.Errorf("read password: %w", err)
	}
	return strings.TrimRight(password, "\r\n"), nil
}

// ReadKeys returns the text of a file of at most limit octets, decoded as by text.ReadAll. Byte-order marks inside the text are removed too. Such marks remain
// when files are concatenated.
func ReadKeys(name string, limit int64) (string, error) {
	content, err := text.ReadFile(name, limit)
	return withoutMarks(content), err
}

func withoutMarks(content []byte) string { return strings.ReplaceAll(string(content), text.Mark, "") }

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
