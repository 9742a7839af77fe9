package agent

import (
	"strings"
	"testing"
)

// TestReasonsInShort: the log has the long text once, in the warning.
func TestReasonsInShort(t *testing.T) {
	for want, reasons := range map[string][]string{
		"a: the cluster has not acknowledged everything that the server has": {"a: the cluster has not acknowledged everything that the server has"},
		"a: not yet; b: open lease file /l: file does not exist (in full: `systemctl status leasehold-feed`, `leasehold sources`)": {"a: not yet",
			"b: open lease file /l: file does not exist (is it the \"name\" of Kea's \"lease-database\"?); status-get: no such file"},
		"a: " + strings.Repeat("ä", 97) + "… (in full: `systemctl status leasehold-feed`, `leasehold sources`)": {"a: " + strings.Repeat("ä", 200)},
	} {
		if got := shortenReasons(reasons); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}
