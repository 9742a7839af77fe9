package feed

import "strings"

// causes has the last error of each address, in the order of Config.Cluster; nil for an address that was not tried.
type causes []error

// Error returns one line for each address that has failed, without the prefixes of gRPC.
func (c causes) Error() string {
	var lines []string
	for _, err := range c {
		if err != nil {
			lines = append(lines, trimGRPCPrefix(err.Error()))
		}
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the original errors of the addresses.
func (c causes) Unwrap() (out []error) {
	for _, err := range c {
		if err != nil {
			out = append(out, err)
		}
	}
	return out
}

// gRPC gives the errors below no type, so they are recognized by their texts, and only here.

// isNotGRPC reports whether the peer did not answer as a gRPC server does.
func isNotGRPC(err error) bool { return strings.Contains(err.Error(), "error reading server preface") }

// trimGRPCPrefix removes the prefixes that gRPC adds to the text of an error. The operator needs only the message of the node or of the network.
func trimGRPCPrefix(text string) string {
	before, status, found := strings.Cut(text, "rpc error: ")
	if !found {
		return text
	}
	if _, dial, ok := strings.Cut(status, "Error while dialing: "); ok {
		return before + strings.TrimSuffix(dial, `"`)
	}
	_, said, _ := strings.Cut(status, " desc = ")
	return before + said
}
