package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// syntaxProblem converts an error of the YAML library to a Problem with a line number. If the broken element began in an earlier line, the text also names
// that line, because the mistake may be there.
func syntaxProblem(err error) Problem {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return Problem{Text: "this is not YAML: " + err.Error()}
	}
	p := Problem{Line: e.Mark.Line, Text: "this is not YAML: " + e.Message}
	if e.ContextMsg != "" && e.ContextMark.Line != e.Mark.Line {
		p.Text += fmt.Sprintf(" (%s from line %d)", e.ContextMsg, e.ContextMark.Line)
	}
	return p
}

// unquotedAddress matches an IPv6 address with a port and without quotes, such as [::1]:547. YAML reads the opening bracket as the start of a list.
var unquotedAddress = regexp.MustCompile(`(?:^|[:,\[{-]\s*)(\[[0-9a-fA-F:.]*:[0-9a-fA-F:.]*(?:%\w+)?\]:\d+)`)

// findUnquotedAddress returns a problem for the first match of unquotedAddress. It is used when the file is not valid YAML.
func findUnquotedAddress(data []byte) []Problem {
	line := 0
	for text := range strings.Lines(string(data)) {
		line++
		text, _, _ = strings.Cut(text, " #")
		if m := unquotedAddress.FindStringSubmatch(text); m != nil && !strings.HasPrefix(strings.TrimSpace(text), "#") {
			return []Problem{{Line: line, Text: fmt.Sprintf("an address in brackets needs quotes: %q", m[1])}}
		}
	}
	return nil
}

// addSpaceAfterKey turns "key:value" into "key: value". It returns "" if text does not have this mistake, or if the struct type t has no such key.
func addSpaceAfterKey(text string, t reflect.Type) string {
	key, _, _ := strings.Cut(text, ":")
	for i := 0; hasKeys(t) && i < t.NumField(); i++ {
		if t.Field(i).Tag.Get("yaml") == key && noSpaceAfterColon.MatchString(text) {
			return noSpaceAfterColon.ReplaceAllString(text, "$1 $2")
		}
	}
	return ""
}

const missingSpaceMessage = "a space is missing after the colon"

var noSpaceAfterColon = regexp.MustCompile(`^(\s*(?:- +)?["']?[A-Za-z_]\w*["']?:)([^\s:].*)$`)
