package iscdhcp

import (
	"bytes"
	"fmt"
)

// kind is the type of a token.
type kind uint8

const (
	end    kind = iota // the end of the input
	word               // up to a space or a mark
	quoted             // a string, with its quotes and escapes
	mark               // one of { } ; =
)

// token is a lexical unit of dhcpd's lease file or configuration.
type token struct {
	kind kind
	text []byte
	line int
}

// is reports whether t, from dhcpd's lease file, is this mark or keyword.
func (t token) is(text string) bool { return t.kind != quoted && string(t.keyword()) == text }

// named reports whether t, from dhcpd's configuration, is this keyword.
func (t token) named(keyword string) bool { return t.kind == word && t.is(keyword) }

// keyword returns the text in lower case. dhcpd writes keywords in lower case, but also accepts upper case.
func (t token) keyword() []byte {
	if !bytes.ContainsFunc(t.text, func(r rune) bool { return 'A' <= r && r <= 'Z' }) {
		return t.text
	}
	return bytes.ToLower(t.text)
}

// tokens is the lexer for a record or a configuration file.
type tokens struct {
	text []byte
	at   int
	line int // line number of text[at]

	lines bool // whether a string may span several lines; dhcpd allows that in its configuration, but never writes it in lease files
}

// next returns the next token. An unterminated string is an error, and is skipped up to the end of its line.
func (s *tokens) next() (token, error) {
	s.skipSpace()
	if s.at == len(s.text) {
		return token{end, nil, s.line}, nil
	}
	start := s.at
	switch c := s.text[start]; {
	case bytes.IndexByte([]byte("{};="), c) >= 0:
		s.at++
		return token{mark, s.text[start:s.at], s.line}, nil
	case c == '"':
		return s.quoted()
	}
	for s.at < len(s.text) && bytes.IndexByte([]byte(" \t\r\n{};=\"#"), s.text[s.at]) < 0 {
		s.at++
	}
	return token{word, s.text[start:s.at], s.line}, nil
}

// skipSpace skips white space and comments.
func (s *tokens) skipSpace() {
	for ; s.at < len(s.text); s.at++ {
		switch s.text[s.at] {
		case '\n':
			s.line++
		case ' ', '\t', '\r':
		case '#':
			n := bytes.IndexByte(s.text[s.at:], '\n')
			if n < 0 {
				s.at = len(s.text)
				return
			}
			s.at += n - 1
		default:
			return
		}
	}
}

func (s *tokens) quoted() (token, error) {
	start, line := s.at, s.line
	for s.at++; s.at < len(s.text); s.at++ {
		switch s.text[s.at] {
		case '"':
			s.at++
			return token{quoted, s.text[start:s.at], line}, nil
		case '\\':
			if s.at+1 < len(s.text) && s.text[s.at+1] != '\n' {
				s.at++
			}
		case '\n':
			if s.lines {
				s.line++
				continue
			}
			t := token{quoted, s.text[start:s.at], line}
			return t, newLineError(t, ErrString, "no end on its line")
		}
	}
	t := token{quoted, s.text[start:], line}
	return t, newLineError(t, ErrString, "no end")
}

// octets decodes a quoted string. dhcpd writes an unprintable octet as a backslash and three octal digits, and escapes quotes and backslashes.
// It also accepts \t \r \n \b and \xHH.
func (t token) octets() ([]byte, error) {
	if t.kind != quoted || len(t.text) < 2 {
		return nil, newLineError(t, ErrString, "a string is needed")
	}
	in := t.text[1 : len(t.text)-1]
	out := make([]byte, 0, len(in))
	for i := 0; i < len(in); i++ {
		if in[i] != '\\' {
			out = append(out, in[i])
			continue
		}
		c, n, ok := unescape(in[i+1:])
		if !ok {
			return nil, newLineError(t, ErrString, fmt.Sprintf("escape at %d", i))
		}
		out = append(out, c)
		i += n
	}
	return out, nil
}

// unescape decodes the escape that follows a backslash. It returns the octet, and the length of the escape.
func unescape(in []byte) (c byte, n int, ok bool) {
	if len(in) == 0 {
		return 0, 0, false
	}
	switch in[0] {
	case 't':
		return '\t', 1, true
	case 'r':
		return '\r', 1, true
	case 'n':
		return '\n', 1, true
	case 'b':
		return '\b', 1, true
	case 'x':
		return digits(in[1:], 16, 2, 1)
	case '0', '1', '2', '3', '4', '5', '6', '7':
		return digits(in, 8, 3, 0)
	}
	return in[0], 1, true
}

// digits parses the number in an escape sequence, and returns it as the octet c. The argument most is the maximum number of digits. n is the length of the
// escape: the digits, plus the skipped characters before them.
func digits(in []byte, base, most, skipped int) (c byte, n int, ok bool) {
	v := 0
	for n < most && n < len(in) {
		d := digit(in[n])
		if d >= base {
			break
		}
		v = v*base + d
		n++
	}
	return byte(v), n + skipped, n > 0 && v <= 255
}

// digit returns the value of a hexadecimal digit, or 16 if c is not one.
func digit(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'a' && c <= 'f':
		return int(c-'a') + 10
	case c >= 'A' && c <= 'F':
		return int(c-'A') + 10
	}
	return 16
}

// hexOctets parses octets of one or two hex digits, separated by colons. dhcpd writes this form with lease-id-format hex, and with
// binary-to-ascii(16, 8, ":", …).
func hexOctets(text []byte) (out []byte, ok bool) {
	for part := range bytes.SplitSeq(text, []byte{':'}) {
		c, n, ok := digits(part, 16, 2, 0)
		if !ok || n != len(part) {
			return nil, false
		}
		out = append(out, c)
	}
	return out, true
}
