package ui

import (
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/typed"
)

// readToken reads the page's password (the token) from a file, which must contain only one token. It ignores surrounding spaces, empty lines and
// comments, because nobody would type them as part of a password. Its errors never contain the token.
func readToken(file string) (token string, err error) {
	text, err := keyfile.ReadPassword(file)
	if err != nil {
		return "", err
	}
	alone := !strings.Contains(typed.Trim(text), "\n") // a single line is the token, even if it begins with #
	for i, line := range strings.Split(text, "\n") {
		line = typed.Trim(line)
		switch words := strings.Fields(line); {
		case line == "" || line[0] == '#' && !alone:
		case token != "":
			return "", fmt.Errorf("%s: line %d: a second token, but the page takes only one", file, i+1)
		case len(words) > 1 && (len(words[0]) >= minToken || slices.Contains(words, "#")): // short words are a passphrase
			return "", fmt.Errorf("%s: line %d: want only the token on its line", file, i+1)
		default:
			token = line
		}
	}
	return token, nil
}
