package query

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// queryTypes are the names of the query types on the command line.
var queryTypes = []string{"address", "client-id", "relay-id", "link-address", "remote-id"}

// linkBits is the prefix length of almost all links (RFC 4291 2.5.4).
const linkBits = 64

// queryGuess is one possible meaning of a value that was given without a query type.
type queryGuess struct {
	Kind, Value string
	why         string // the reason for the guess, such as "is an address"
}

// printIfAmbiguous prints on standard error which query is sent, if the given value has several meanings.
func (q queryGuess) printIfAmbiguous(cmd *cobra.Command, given string, meanings int) {
	if meanings > 1 {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: %s %s, so this is asked: %s %s %s\n", given, q.why, cmd.Name(), q.Kind, q.Value)
	}
}

// run runs `leasehold query`. The arguments are a query type and a value, or only a value.
func (f *QueryFlags) run(cmd *cobra.Command, args []string) error {
	f.given = args[len(args)-1]
	if f.udp && f.tcp {
		return errors.New("--udp and --tcp exclude each other")
	}
	if kind, value, ok := f.parseIPv4Args(args); ok {
		return f.runQueryIPv4(cmd, kind, value)
	}
	if len(args) == 2 {
		if err := checkQueryType(cmd, args[0], args[1]); err != nil {
			return err
		}
		return f.runQuery(cmd, args[0], args[1])
	}
	questions, err := Guess(args[0])
	if err != nil {
		return withServerHint(cmd, args[0], err)
	}
	meanings := len(questions)
	if f.udp && len(questions) > 1 {
		questions = slices.DeleteFunc(questions, func(q queryGuess) bool { return q.Kind != "address" && q.Kind != "client-id" })
	}
	if f.Link != "" && len(questions) > 1 { // a query by link-address cannot be combined with --link
		questions = slices.DeleteFunc(questions, func(q queryGuess) bool { return q.Kind == "link-address" })
	}
	var nothing, refused error
	for _, q := range questions {
		q.printIfAmbiguous(cmd, args[0], meanings)
		err = f.runQuery(cmd, q.Kind, q.Value)
		status, ok := errors.AsType[cli.ExitStatus](err)
		switch {
		case f.gotPartial && f.printed > 0:
			return err
		case f.gotPartial: // the node may have leases for another meaning
			refused = err
		case !ok || status.Code != ExitNothing && status.Code != ExitRefused:
			return err
		case status.Code == ExitNothing:
			nothing = err
		case refused == nil: // keep the first refusal: it is about the most likely meaning
			refused = err
		}
	}
	if nothing != nil { // an empty answer to one guess is more useful than the refusal of another
		return nothing
	}
	return refused
}

// probeTimeout is how long a server may take to begin its answer when chooseSubscription tries a query type as a bulk query.
const probeTimeout = 10 * time.Second

// errClientFound is returned by a callback to stop a bulk query as soon as the first client arrives.
var errClientFound = errors.New("somebody is there")

// chooseSubscription chooses the query for `leasehold watch` if the user gave a value without a query type, and prints the choice. A subscription
// with the wrong type would just stay silent. So if several types are possible, each is first tried as a bulk query. The first type that finds a
// client is chosen. If no type finds a client, the first type that the server does not refuse is chosen.
func (f *WatchFlags) chooseSubscription(cmd *cobra.Command, cfg requestor.Config, given string, questions []queryGuess) (requestor.Query, error) {
	cfg.Rounds, cfg.Stream, cfg.FirstAnswer, cfg.Discarded = 1, true, probeTimeout, nil
	chosen, clientFound, answered := -1, false, false
	for i := 0; i < len(questions) && len(questions) > 1 && !clientFound; i++ {
		q, err := f.buildQuery(questions[i].Kind, questions[i].Value)
		if err != nil {
			return q, err
		}
		err = requestor.QueryAny(cmd.Context(), f.servers, cfg, q, func(*requestor.Client) error { return errClientFound })
		if clientFound = errors.Is(err, errClientFound); clientFound || err == nil && chosen < 0 {
			chosen = i
		}
		refused, _ := errors.AsType[*requestor.AttemptsError](err)
		answered = answered || err == nil || errors.Is(err, requestor.ErrUnwatched) || refused != nil && refused.Refused()
	}
	chosen = max(chosen, 0)
	questions[chosen].printIfAmbiguous(cmd, given, len(questions))
	for i, q := range questions {
		if i != chosen && answered && !clientFound {
			fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: no client found yet. If you mean something else: %s\n", formatCommand(cmd, q.Kind, q.Value))
		}
	}
	return f.buildQuery(questions[chosen].Kind, questions[chosen].Value)
}

// Guess returns the queries that a value without a type may mean, the most likely first.
func Guess(value string) ([]queryGuess, error) {
	if slices.Contains(queryTypes, value) {
		return nil, fmt.Errorf("%s needs a value after it", value)
	}
	_, noAddress := typed.Address(value)
	id, err := typed.Hex(value)
	if err == nil && isDUID(id) && (noAddress != nil || len(value) == len(binding.FormatDUID(id))) {
		duid := binding.FormatDUID(id)
		return []queryGuess{{"client-id", duid, "may be a client's DUID"}, {"relay-id", duid, "may be a relay's DUID"}}, nil
	}
	if noAddress == nil {
		a, err := cli.ParseAddress(value)
		if err != nil {
			return nil, err
		}
		return []queryGuess{{"address", a.String(), "is an address"}}, nil
	}
	if p, err := typed.Prefix(value); err == nil {
		if _, err := ParsePlace(value); err != nil {
			return nil, err
		}
		who, link := queryGuess{"address", p.Addr().String(), "may be a client's prefix"}, queryGuess{"link-address", p.Addr().String(), "may be a link's prefix"}
		if p.Bits() == linkBits {
			return []queryGuess{link, who}, nil
		}
		if p.Bits() < linkBits {
			link.Value = p.String() // so that the command can say that the prefix may have several links
		}
		return []queryGuess{who, link}, nil
	}
	if isMAC(value) {
		return nil, fmt.Errorf("%s is a MAC address. Relays cannot ask by it for IPv6, but you can search for it: leasehold find %[2]s\n"+
			"For IPv4: leasehold query mac %[2]s", value, shell.Word(binding.FormatDUID(id)))
	}
	if _, err := typed.RemoteID(value); err == nil {
		return []queryGuess{{"remote-id", value, "is a remote-id"}}, nil
	}
	what := "is not an address, prefix, DUID in hex or ENTERPRISE:HEX:"
	begin, _, _ := strings.Cut(value, "/")
	if _, err := netip.ParseAddr(begin + "::"); err == nil && strings.Contains(begin, ":") {
		what = "is no whole address: is `::` missing? If you mean something else,"
	}
	return nil, fmt.Errorf("%q %s put a type before it, one of %s", value, what, strings.Join(queryTypes, ", "))
}

// isMAC reports whether a value that was given without a query type is a MAC address. Six octets are too short for a DUID (RFC 8415 11). A value
// with exactly one colon is not a MAC address, but a remote-id in the form ENTERPRISE:HEX.
func isMAC(value string) bool {
	mac, _ := typed.MAC(value)
	return len(mac) == typed.MACOctets && strings.Count(value, ":") != 1
}

// isDUID reports whether id begins with a known DUID type (RFC 8415 11.1). A DUID of eight octets with colons is also a valid IPv6 address. Guess
// treats such a value as an address if leading zeros were left out.
func isDUID(id []byte) bool {
	lengthFits := len(id) > 2 && len(id) != typed.MACOctets
	return lengthFits && id[0] == 0 && id[1] >= 1 && id[1] <= 4
}
