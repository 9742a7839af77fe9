package feed

import "strings"

// causes holds the last error of each node, in the order of Config.Cluster. The entry is nil for a node that was not tried.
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

// The functions below recognize gRPC errors by their text, because these errors have no type of their own. No other file depends on these texts.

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
