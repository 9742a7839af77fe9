package iscdhcp

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// subOptions maps dhcpd's own names for sub-options of option 82, in lower case, to their codes.
var subOptions = map[string]uint8{
	"circuit-id": 1, "remote-id": 2, "agent-id": 3, "docsis-device-class": 4, "link-selection": 5, "subscriber-id": 6, "relay-port": 19,
}

// definition is a line "option agent.NAME code N = TYPE;" of dhcpd's configuration.
type definition struct {
	code   uint8
	fields string // a letter for each field of the type: see fieldLetters
	array  bool   // whether the type is an array, so that the fields repeat
}

// definitions are the sub-options that a configuration defines, by their names in lower case.
type definitions map[string]definition

// fieldLetters maps the type of a sub-option's field to a one-character code. The key is the last word of the type's name. For an integer, the key is the
// size in bits, and the code is the size in octets. For types that are not listed, the octets cannot be recovered from the lease file.
var fieldLetters = map[string]string{
	"8": "1", "16": "2", "32": "4", "boolean": "b", "ip-address": "a", "ip6-address": "a", "text": "x", "string": "x",
}

// defines reports whether the words begin the definition of a sub-option.
func defines(words []token) bool {
	return len(words) > 4 && words[0].named("option") && bytes.HasPrefix(words[1].keyword(), []byte("agent.")) && words[2].named("code")
}

// define parses the definition of a sub-option. words has the tokens inside braces, but not the braces.
func (d definitions) define(words []token) {
	code, err := strconv.ParseUint(string(words[3].text), 10, 8)
	if err != nil {
		return
	}
	var text []string
	for _, w := range words[5:] {
		text = append(text, string(w.keyword()))
	}
	def := definition{code: uint8(code), array: slices.Contains(text, "array")}
	for field := range strings.SplitSeq(strings.Join(text, " "), ",") {
		field = strings.TrimSpace(field)
		letter, known := fieldLetters[field[strings.LastIndexByte(field, ' ')+1:]]
		if strings.HasPrefix(field, "encapsulate") {
			letter = "x"
		} else if !known {
			letter = "?"
		}
		def.fields += letter
	}
	d[strings.TrimPrefix(string(words[1].keyword()), "agent.")] = def
}

// value returns the octets of a sub-option that dhcpd has written as these words.
func (d definition) value(words []token) (value []byte, ok bool) {
	var parts []token
	for _, w := range words {
		if w.kind == quoted {
			parts = append(parts, w)
			continue
		}
		for text := range bytes.FieldsFuncSeq(w.text, func(r rune) bool { return r == ',' }) {
			parts = append(parts, token{kind: word, text: text})
		}
	}
	if len(parts)%len(d.fields) != 0 || len(parts) > len(d.fields) && !d.array {
		return nil, false
	}
	for i, part := range parts {
		octets, ok := fieldValue(d.fields[i%len(d.fields)], part)
		if !ok {
			return nil, false
		}
		value = append(value, octets...)
	}
	return value, true
}

// fieldValue decodes one field of a sub-option to octets. letter is the code of the field's type, from fieldLetters.
func fieldValue(letter byte, t token) ([]byte, bool) {
	switch letter {
	case 'x':
		return data(t)
	case 'a':
		a, err := netip.ParseAddr(string(t.text))
		return a.AsSlice(), err == nil
	case 'b':
		if t.is("true") {
			return []byte{1}, true
		}
		return []byte{0}, t.is("false")
	case '1', '2', '4':
		octets := int(letter - '0')
		n, err := strconv.ParseInt(string(t.text), 10, 8*octets+1) // dhcpd writes some signed numbers as unsigned
		return binary.BigEndian.AppendUint32(nil, uint32(n))[4-octets:], err == nil
	}
	return nil, false
}

// subOption returns the code and the value of a sub-option in the lease file.
func (d definitions) subOption(name []byte, words []token) (code uint8, value []byte, ok bool) {
	const deviceClass = 4 // a number of 32 bits
	if def, defined := d[string(name)]; defined {
		value, ok = def.value(words)
		return def.code, value, ok && len(value) <= math.MaxUint8
	}
	if code, ok = numbered(subOptions, name); !ok || len(words) != 1 {
		return code, nil, ok && len(words) == 0
	}
	letter := byte('x')
	if code == deviceClass && words[0].kind == word && !bytes.Contains(words[0].text, []byte{':'}) {
		letter = '4'
	} else if words[0].kind == word && bytes.Contains(words[0].text, []byte{'.'}) {
		letter = 'a'
	}
	value, ok = fieldValue(letter, words[0])
	return code, value, ok && len(value) <= math.MaxUint8
}

// maxUnread limits how many names an unreadSubOptions has.
const maxUnread = 8

// unreadSubOptions has the names of the sub-options that were left out of leases.
type unreadSubOptions map[string]bool

func (u unreadSubOptions) add(name []byte) {
	if len(u) < maxUnread {
		u[fmt.Sprintf("%.60s", name)] = true
	}
}

// notice returns an error that names the sub-options for the operator, or nil if there are none.
func (u unreadSubOptions) notice() error {
	if len(u) == 0 {
		return nil
	}
	return fmt.Errorf("option 82 of some leases lacks %s, which cannot be read in the lease file "+
		`(give the agent dhcpd's configuration, and define the sub-option there as "string")`, strings.Join(slices.Sorted(maps.Keys(u)), ", "))
}
