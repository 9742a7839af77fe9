package keaconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sort"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/text"
)

// Limits on a configuration, with everything that it includes.
const (
	MaxConfigOctets = 64 << 20
	maxNested       = 10 // the maximum depth of nested includes; Kea has the same limit
	maxIncludes     = serverconf.MaxIncludes
)

// Errors of a configuration that is not JSON yet.
var (
	ErrInclude = errors.New("bad include")
	ErrComment = errors.New("comment without end")
)

// ConfigError describes an error in Kea's configuration, and its place.
type ConfigError struct {
	Place Place
	Err   error
}

// Error returns the place, followed by the cause.
func (e *ConfigError) Error() string { return fmt.Sprintf("%v: %v", e.Place, e.Err) }

// Unwrap returns what is wrong in Kea's configuration, without the place.
func (e *ConfigError) Unwrap() error { return e.Err }

// Place is a place in a file, from line 1 and column 1; columns count octets.
type Place struct {
	File         string
	Line, Column int
}

// String returns file:line:column.
func (p Place) String() string { return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column) }

// FlatConfig is a configuration as one JSON text: comments are replaced by spaces, and includes by their files. Kea extends JSON by the comments #,
// // and /* */, by <?include "file"?>, and by extra commas. The commas are left to scan.Reader.
type FlatConfig struct {
	Text   []byte
	Want   scan.Family // the server whose part is read; 0: see Server
	pieces []piece
	path   string // the path of the main configuration file

	includes int
	unread   error // the error for the first included file that could not be read
}

// piece is a contiguous part of the text that comes from one file.
type piece struct {
	start  int // where the piece begins in FlatConfig.Text
	file   string
	source []byte
	offset int // where the piece begins in source
}

// Flatten joins Kea's configuration file and the files that it includes into one text. serverconf.FindInclude resolves the relative names of included
// files. The error is a *ConfigError. After an error, OtherLinks is the only method of the result that may be called.
func Flatten(path string, source []byte) (*FlatConfig, error) {
	f := &FlatConfig{path: path}
	err := f.add(path, source, 0)
	return f, cmp.Or(f.unread, err)
}

// Plain returns a FlatConfig for plain JSON. name takes the place of the file in errors.
func Plain(name string, source []byte) *FlatConfig {
	return &FlatConfig{Text: source, pieces: []piece{{0, name, source, 0}}}
}

func readConfigFile(path string) ([]byte, error) { return text.ReadFile(path, MaxConfigOctets) }

// add appends one file, with the files that it includes.
func (f *FlatConfig) add(file string, source []byte, depth int) error {
	if len(f.Text)+len(source) > MaxConfigOctets {
		return &ConfigError{Place{file, 1, 1}, fmt.Errorf("%w: the configuration has more than %d octets", ErrInclude, MaxConfigOctets)}
	}
	f.pieces = append(f.pieces, piece{len(f.Text), file, source, 0})
	for i := 0; i < len(source); {
		rest := source[i:]
		n, blank := 1, false
		switch c := rest[0]; {
		case c == '"':
			n = stringLength(rest)
		case c == ',' && f.unread != nil: // an unread include may have left no element before this comma; then remove the comma
			before := bytes.TrimSpace(f.Text)
			blank = len(before) > 0 && bytes.IndexByte([]byte(",[{"), before[len(before)-1]) >= 0
		case c == '#', bytes.HasPrefix(rest, []byte("//")):
			line, _, _ := bytes.Cut(rest, []byte{'\n'})
			n, blank = len(line), true
		case bytes.HasPrefix(rest, []byte("/*")):
			end := bytes.Index(rest[2:], []byte("*/"))
			if end < 0 {
				return &ConfigError{placeIn(file, source, i), ErrComment}
			}
			n, blank = end+4, true
		case bytes.HasPrefix(rest, []byte("<?")):
			n, err := f.include(file, source, i, depth)
			if err != nil {
				return err
			}
			i += n
			f.pieces = append(f.pieces, piece{len(f.Text), file, source, i})
			continue
		}
		f.Text = append(f.Text, rest[:n]...)
		if blank {
			blankOut(f.Text[len(f.Text)-n:])
		}
		i += n
	}
	return nil
}

// stringLength returns the length of the string literal at the start of b. A literal without a closing quote ends at the end of its line.
func stringLength(b []byte) int {
	for i := 1; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		case '\n':
			return i
		}
	}
	return len(b)
}

// blankOut replaces every octet except newlines by a space, so that line and column numbers stay the same.
func blankOut(b []byte) {
	for i := range b {
		if b[i] != '\n' {
			b[i] = ' '
		}
	}
}

// include handles the include directive at the offset at: it appends the included file, and returns the length of the directive.
func (f *FlatConfig) include(file string, source []byte, at, depth int) (int, error) {
	fail := func(format string, args ...any) (int, error) {
		return 0, &ConfigError{placeIn(file, source, at), fmt.Errorf("%w: "+format, append([]any{ErrInclude}, args...)...)}
	}
	mark, _, closed := bytes.Cut(source[at+len("<?"):], []byte("?>"))
	word, name, _ := bytes.Cut(mark, []byte{'"'})
	name = append([]byte{'"'}, bytes.TrimSpace(name)...)
	if !closed || string(bytes.TrimSpace(word)) != "include" || len(name) < 3 || name[0] != '"' || name[len(name)-1] != '"' {
		return fail(`want <?include "FILE"?>`)
	}
	if depth >= maxNested {
		return fail("nested deeper than %d", maxNested)
	}
	if f.includes++; f.includes > maxIncludes {
		return fail("more than %d in all", maxIncludes)
	}
	path, err := serverconf.FindInclude(string(name[1:len(name)-1]), f.path)
	var included []byte
	if err == nil {
		included, err = readConfigFile(path)
	}
	length := len("<?") + len(mark) + len("?>")
	if err != nil {
		_, err = fail("%w", err)
		f.leaveOut(err)
		return length, nil
	}
	return length, f.add(path, included, depth+1)
}

// leaveOut records that an included file cannot be read. If the include is the value of a JSON key, leaveOut removes the key too, so that the
// remaining text is valid JSON.
func (f *FlatConfig) leaveOut(err error) {
	f.unread = cmp.Or(f.unread, err)
	if key, is := bytes.CutSuffix(bytes.TrimRight(f.Text, " \t\r\n"), []byte(":")); is {
		blankOut(f.Text[bytes.LastIndexAny(key, ",{")+1:])
	}
}

// place returns the file, line and column of an offset in the text.
func (f *FlatConfig) place(offset int) Place {
	i := sort.Search(len(f.pieces), func(i int) bool { return f.pieces[i].start > offset }) - 1
	p := f.pieces[max(0, i)]
	return placeIn(p.file, p.source, p.offset+offset-p.start)
}

func placeIn(file string, source []byte, offset int) Place {
	before := source[:min(max(0, offset), len(source))]
	return Place{file, bytes.Count(before, []byte{'\n'}) + 1, len(before) - bytes.LastIndexByte(before, '\n')}
}

// guessFileKind describes a file that is not a Kea configuration, for an error message.
func guessFileKind(source []byte) string {
	const most = 40 // the maximum number of octets to quote
	line, _, _ := bytes.Cut(source, []byte{'\n'})
	switch {
	case len(line) == 0:
		return "the file is empty"
	case bytes.HasPrefix(line, []byte("address,")):
		return "this is a lease file of Kea"
	case len(line) > most:
		return fmt.Sprintf("the file begins with %q…", line[:most])
	}
	return fmt.Sprintf("the file begins with %q", bytes.TrimSpace(line))
}
