package typed

import (
	"cmp"
	"strings"
	"unicode"
)

// Trim removes spaces and invisible characters from both ends. Text that is copied from a mail or a web page often has them.
func Trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}

// Decimal returns a whole number without its leading zeros, which make it octal to many parsers. Other text, such as 0x10, is unchanged.
func Decimal(s string) string {
	digits := strings.TrimLeft(s, "+-")
	if digits == "" || strings.Trim(digits, "0123456789_") != "" || !strings.Contains(digits, "0") {
		return s
	}
	return s[:len(s)-len(digits)] + cmp.Or(strings.TrimLeft(digits, "0_"), "0")
}
