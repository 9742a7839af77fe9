package query_test

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
)

// TestMisplacedArgumentsAreExplained: who gives a server, a type or a value in the wrong place reads what to type instead.
func TestMisplacedArgumentsAreExplained(t *testing.T) {
	for _, tc := range []struct{ args, want string }{
		{"query 2001:db8::1 [::1]:5547", "If [::1]:5547 is the server: query 2001:db8::1 --server '[::1]:5547'"},
		{"query address 2001:db8::1 node1", "If node1 is the server: query address 2001:db8::1 --server node1"},
		{"query 192.0.2.1:547", "If 192.0.2.1:547 is the server: query VALUE --server 192.0.2.1:547"},
		{"query 2001:db8::1 address", "The type comes first: query address 2001:db8::1"},
		{"query duid 00:03:00:01:02:00:00:00:00:01", "Leave it out, and the value decides: query 00:03:00:01:02:00:00:00:00:01"},
		{"query link 2001:db8:1::", "If you mean link-address: query link-address 2001:db8:1::"},
		{"watch relay 00:03:00:01:02:00:00:00:00:01", "watch relay-id 00:03:00:01:02:00:00:00:00:01"},
		{"query relay 2001:db8:2::2", "If you mean link-address: query link-address 2001:db8:2::2"},
		{"query relay-id 2001:db8:2::2", "it is an address: use link-address"},
		{"query re 00:03:00:01:02:00:00:00:00:01", "Leave it out, and the value decides: query 00:03:00:01:02:00:00:00:00:01"},
		{"query 2001:db8::1 --server ::1:54700", "write an IPv6 address with a port as [::1]:54700"},
		{"query client-id 2001:db8::1", "it is an address: use address"},
		{"query address 2001:db8::x", `"2001:db8::x" is not an IPv6 address`},
		{"query remote-id 9:ab/1", "If it is text, write it as hex: 9:61622f31"},
		{"watch [::1]:5547", "If [::1]:5547 is the server: watch --server '[::1]:5547'"},
		{"watch 2001:db8::1 ::1", "If ::1 is the server: watch 2001:db8::1 --server ::1"},
	} {
		args := strings.Fields(tc.args)
		c := map[string]func() *cobra.Command{"query": query.QueryCommand, "watch": query.WatchCommand}[args[0]]()
		c.SetArgs(args[1:])
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		if err := c.ExecuteContext(t.Context()); err == nil || !strings.HasSuffix(err.Error(), tc.want) {
			t.Errorf("%s: %v\nwant at the end: %s", tc.args, err, tc.want)
		}
	}
}
