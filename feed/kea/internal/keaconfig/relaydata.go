package keaconfig

import (
	"cmp"
	"fmt"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// FindNoRelayData returns a warning that names the subnets and shared networks for which Kea stores no relay data, and says how to fix that. It
// returns "" if there are none.
func FindNoRelayData(text *FlatConfig) string {
	server, what, where := readScopes(text), "relay data", ""
	if text.Server() == scan.IPv4 {
		what = "option 82"
	}
	switch places, subnets, _ := server.findNoRelayData(unset); {
	case len(places) > 0:
		where = " for " + serverconf.Few(places, ", ")
	case subnets > 0 || server.relayData == on:
		return ""
	}
	return fmt.Sprintf(`Kea does not store %s%s: answers lack it, and queries by relay-id and remote-id miss these leases `+
		`(set "store-extended-info": true in its %q, and remove that key from its subnets and shared networks)`, what, where, text.Server().Spell("Dhcp6"))
}

// findNoRelayData returns the names of the places in s for which Kea stores no relay data. It also returns the number of subnets in s, and how many of
// them lack relay data. If all subnets of a shared network lack relay data, the result names the network instead of its subnets.
func (s *scope) findNoRelayData(inherited setting) (places []string, subnets, lacking int) {
	effective := cmp.Or(s.relayData, inherited)
	switch {
	case s.subnet && effective == on:
		return nil, 1, 0
	case s.subnet:
		return []string{fmt.Sprintf("subnet %.50s", s.name)}, 1, 1
	}
	for i := range s.inner {
		p, n, l := s.inner[i].findNoRelayData(effective)
		places, subnets, lacking = append(places, p...), subnets+n, lacking+l
	}
	if s.name != "" && lacking > 0 && lacking == subnets {
		places = []string{fmt.Sprintf("shared network %.60q", decodeName([]byte(s.name)))}
	}
	return places, subnets, lacking
}
