package query

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// worksOverUDP reports whether a query of this type can be sent over UDP (RFC 5460 section 4).
func worksOverUDP(by dhcpv6.QueryType) bool {
	return by == dhcpv6.QueryByAddress || by == dhcpv6.QueryByClientID
}

// checkFlagsUDP returns an error if the query type or a flag does not work over UDP.
func (f *QueryFlags) checkFlagsUDP(cmd *cobra.Command, kind string, q requestor.Query) error {
	switch {
	case !worksOverUDP(q.Type):
		return fmt.Errorf("%s needs TCP: over UDP there are only queries by address and by client-id (RFC 5460 4); leave --udp out", kind)
	case f.tls.Use:
		return errors.New("--tls goes with TCP: leave --udp out")
	case f.partial:
		return errors.New("--partial goes with TCP: over UDP nothing shows that an answer is partial")
	case f.stream:
		return errors.New("--stream goes with TCP: over UDP an answer is one message")
	}
	if f.sourcePort < 0 || f.sourcePort > 65535 {
		return fmt.Errorf("--source-port %d: want 0 to 65535", f.sourcePort)
	}
	for _, name := range []string{"patience", "rounds", "data-timeout", "receive-buffer"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s goes with TCP: over UDP, RFC 5007 4.1.4 sets the number and the interval of retries", name)
		}
	}
	return nil
}

// exchange sends the query over UDP or TCP, as the flags say, and calls each for every client in the answer.
func (f *QueryFlags) exchange(ctx context.Context, cfg requestor.Config, q requestor.Query, each func(*requestor.Client) error) error {
	if f.udp {
		return requestor.QueryUDP(ctx, f.servers, cfg, q, each)
	}
	return requestor.QueryAny(ctx, f.servers, cfg, q, each)
}
