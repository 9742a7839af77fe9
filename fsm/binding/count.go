package binding

import "fmt"

// FormatCount formats n with a noun, for messages: "1 lease", "2 leases". The argument one is the singular of the noun, and the argument
// many is the plural.
func FormatCount[N int | int64 | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
