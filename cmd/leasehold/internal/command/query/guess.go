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

// queryTypes are the types of queries, as the command line has them.
var queryTypes = []string{"address", "client-id", "relay-id", "link-address", "remote-id"}

// linkBits is how long the prefix of a link is, with few exceptions (RFC 4291 2.5.4).
const linkBits = 64

// guessed is a query as the command line would have had it.
type guessed struct {
	Kind, Value string
	why         string // what the value is, for people
}

// tell says on standard error what is asked for, if the value may have several meanings.
func (q guessed) tell(cmd *cobra.Command, given string, meanings int) {
	if meanings > 1 {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: %s %s, so this is asked: %s %s %s\n", given, q.why, cmd.Name(), q.Kind, q.Value)
	}
}

// run asks what the arguments of `leasehold query` say: a type and a value, or a value alone.
func (f *QueryFlags) run(cmd *cobra.Command, args []string) error {
	f.given = args[len(args)-1]
	if f.udp && f.tcp {
		return errors.New("--udp and --tcp exclude each other")
	}
	if kind, value, ok := f.ipv4Question(args); ok {
		return f.askIPv4(cmd, kind, value)
	}
	if len(args) == 2 {
		if err := mistyped(cmd, args[0], args[1]); err != nil {
			return err
		}
		return f.ask(cmd, args[0], args[1])
	}
	questions, err := Guess(args[0])
	if err != nil {
		return notValue(cmd, args[0], err)
	}
	meanings := len(questions)
	if f.udp && len(questions) > 1 {
		questions = slices.DeleteFunc(questions, func(q guessed) bool { return q.Kind != "address" && q.Kind != "client-id" })
	}
	if f.Link != "" && len(questions) > 1 { // a question about a link takes no other link
		questions = slices.DeleteFunc(questions, func(q guessed) bool { return q.Kind == "link-address" })
	}
	var nothing, refused error
	for _, q := range questions {
		q.tell(cmd, args[0], meanings)
		err = f.ask(cmd, q.Kind, q.Value)
		status, ok := errors.AsType[cli.ExitStatus](err)
		switch {
		case !ok || status.Code != ExitNothing && status.Code != ExitRefused:
			return err
		case status.Code == ExitNothing:
			nothing = err
		case refused == nil: // what it says is about the likeliest meaning
			refused = err
		}
	}
	if nothing != nil { // a server that does not know the one thing has answered about the other
		return nothing
	}
	return refused
}

// firstLook is how long a server may take to say whether it knows what `leasehold watch` may be about.
const firstLook = 10 * time.Second

// errThere says that an answer has a client.
var errThere = errors.New("somebody is there")

// choose returns what `leasehold watch` subscribes to if only a value was given, and says so. A subscription has one type, and one that finds
// nobody is silent. So if there are several types, it first asks by bulk queries, as `leasehold query` does: the first type with a client
// counts, or else the first that the server does not refuse.
func (f *WatchFlags) choose(cmd *cobra.Command, cfg requestor.Config, given string, questions []guessed) (requestor.Query, error) {
	cfg.Rounds, cfg.Stream, cfg.FirstAnswer, cfg.Discarded = 1, true, firstLook, nil
	chosen, there, answered := -1, false, false
	for i := 0; i < len(questions) && len(questions) > 1 && !there; i++ {
		q, err := f.query(questions[i].Kind, questions[i].Value)
		if err != nil {
			return q, err
		}
		err = requestor.QueryAny(cmd.Context(), f.servers, cfg, q, func(*requestor.Client) error { return errThere })
		if there = errors.Is(err, errThere); there || err == nil && chosen < 0 {
			chosen = i
		}
		refused, _ := errors.AsType[*requestor.AttemptsError](err)
		answered = answered || err == nil || refused != nil && refused.Refused()
	}
	chosen = max(chosen, 0)
	questions[chosen].tell(cmd, given, len(questions))
	for i, q := range questions {
		if i != chosen && answered && !there {
			fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: no client found yet. If you mean something else: %s\n", command(cmd, q.Kind, q.Value))
		}
	}
	return f.query(questions[chosen].Kind, questions[chosen].Value)
}

// Guess tells what `leasehold query` asks about a value alone, the likelier first.
func Guess(value string) ([]guessed, error) {
	if slices.Contains(queryTypes, value) {
		return nil, fmt.Errorf("%s needs a value after it", value)
	}
	_, noAddress := typed.Address(value)
	id, err := typed.Hex(value)
	if err == nil && isDUID(id) && (noAddress != nil || len(value) == len(binding.FormatDUID(id))) {
		duid := binding.FormatDUID(id)
		return []guessed{{"client-id", duid, "may be a client's DUID"}, {"relay-id", duid, "may be a relay's DUID"}}, nil
	}
	if noAddress == nil {
		a, err := cli.ParseAddress(value)
		if err != nil {
			return nil, err
		}
		return []guessed{{"address", a.String(), "is an address"}}, nil
	}
	if p, err := typed.Prefix(value); err == nil {
		if _, err := ParsePlace(value); err != nil {
			return nil, err
		}
		who, link := guessed{"address", p.Addr().String(), "may be a client's prefix"}, guessed{"link-address", p.Addr().String(), "may be a link's prefix"}
		if p.Bits() == linkBits {
			return []guessed{link, who}, nil
		}
		if p.Bits() < linkBits {
			link.Value = p.String() // so that the command can say that the prefix may have several links
		}
		return []guessed{who, link}, nil
	}
	if isMAC(value) {
		return nil, fmt.Errorf("%s is a MAC address. Relays cannot ask by it for IPv6, but you can search for it: leasehold find %[2]s\n"+
			"For IPv4: leasehold query mac %[2]s", value, shell.Word(binding.FormatDUID(id)))
	}
	if _, err := typed.RemoteID(value); err == nil {
		return []guessed{{"remote-id", value, "is a remote-id"}}, nil
	}
	what := "is not an address, prefix, DUID in hex or ENTERPRISE:HEX:"
	begin, _, _ := strings.Cut(value, "/")
	if _, err := netip.ParseAddr(begin + "::"); err == nil && strings.Contains(begin, ":") {
		what = "is no whole address: is `::` missing? If you mean something else,"
	}
	return nil, fmt.Errorf("%q %s put a type before it, one of %s", value, what, strings.Join(queryTypes, ", "))
}

// isMAC tells whether a value alone is a MAC address. All kinds of DUIDs are longer (RFC 8415 11), and with one colon it is ENTERPRISE:HEX.
func isMAC(value string) bool {
	mac, _ := typed.MAC(value)
	return len(mac) == typed.MACOctets && strings.Count(value, ":") != 1
}

// isDUID tells whether octets on the command line begin as a DUID does (RFC 8415 11.1), with a type that is known. Eight
// octets with colons between them would be an address as well: they are one if leading zeros were left out.
func isDUID(id []byte) bool {
	return len(id) > 2 && len(id) != typed.MACOctets && id[0] == 0 && id[1] >= 1 && id[1] <= 4
}
