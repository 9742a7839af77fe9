package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
)

// recipesPage is the page with the commands of the recipes. The path is relative to the folder "docs".
const recipesPage = "../deploy/examples/recipes/README.md"

// windowsLeases is an example of what deploy/examples/recipes/windows.ps1 exports. It follows Microsoft's documentation of the classes
// DhcpServerv6Lease and DhcpServerv6Scope. The first lease ends in an hour, the second has ended, and the third is a reservation that nobody uses.
const windowsLeases = `"IPAddress","ClientDuid","Iaid","AddressType","Valid","Preferred","Expires"` + "\r\n" +
	`"2001:db8:1020::10","00-01-00-01-15-F9-7F-AB-F0-DE-F1-7A-00-5E","234890455","IANA","7200","3600","%d"` + "\r\n" +
	`"2001:db8:1020::11","00-01-00-01-15-F9-7F-AB-F0-DE-F1-7A-00-5F","234890456","IANA","7200","3600","1327714693"` + "\r\n" +
	`"2001:db8:1020::12","00-01-00-01-15-F9-7F-AB-F0-DE-F1-7A-00-60","234890457","IANA","7200","3600",` + "\r\n"

// routerOSBindings is the example in MikroTik's documentation, with a binding of an address and one that waits.
const routerOSBindings = `Flags: X - disabled, D - dynamic
 0 D address=2001:db8:7501:ff00::/62 duid="1605fcb400241d1781f7" iaid=0
     server=local-dhcp life-time=3d status=bound expires-after=2d23h40m10s
     last-seen=19m50s

 1 D address=2001:db8:7501:ff04::/62 duid="0019d1393535" iaid=2
     server=local-dhcp life-time=3d status=bound expires-after=2d23h43m47s
     last-seen=16m13s

 2   ;;; the office
     address=2001:db8:7501::5/128 duid="0x00030001020000000005" iaid=3
     server=local-dhcp life-time=1h status=bound expires-after=59m last-seen=1m

 3   address=2001:db8:7501:ff08::/62 duid="0019d1393536" iaid=2
     server=local-dhcp life-time=3d status=waiting last-seen=1w
`

// TestIngestRecipes runs the unchanged recipes of deploy/examples/recipes, which import leases from other DHCP servers. The test does not have those
// servers, so it gives the recipes samples of the servers' output.
func TestIngestRecipes(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	commands := clitest.CodeBlocks(t, recipesPage, "bash")
	if len(commands) != 2 {
		t.Fatalf("%d commands", len(commands))
	}
	dir, c := t.TempDir(), startCluster(t, 1)
	errtest.Must(t, os.Symlink(clitest.Binary(t), filepath.Join(dir, "leasehold")))
	write := func(name, text string) {
		t.Helper()
		errtest.Must(t, programtest.Write(filepath.Join(dir, name), []byte(text)))
	}
	run := func(command string) (string, error) {
		cmd := exec.CommandContext(clitest.Deadline(t, time.Minute), "sh", "-e", "-c", strings.ReplaceAll(command, "192.0.2.1:5470", c.Nodes[0].GRPC))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	expires := time.Now().Add(time.Hour).Unix()
	for _, script := range []string{"routers.py", "windows.py", "routeros.py"} {
		write(script, clitest.ReadExample(t, "recipes/"+script))
	}
	write("leases.csv", "\ufeff"+fmt.Sprintf(windowsLeases, expires))
	write("router", routerOSBindings)
	write("ssh", "#!/bin/sh\ncat router\n") // in the place of the router
	for i, source := range []string{"windows", "routeros"} {
		if out, err := run(commands[i]); err != nil {
			t.Fatalf("%s: %v\n%s", source, err, out)
		}
	}
	want := map[string][]string{
		"windows": {fmt.Sprintf(`{"address":"2001:db8:1020::10","duid":"00:01:00:01:15:f9:7f:ab:f0:de:f1:7a:00:5e","iaid":234890455,"link":"2001:db8:1020::","preferred":3600,"valid":7200,"last_transaction":%d,"state":"active","source":"windows"}`, expires-7200)},
		"routeros": {`"address":"2001:db8:7501::5","duid":"00:03:00:01:02:00:00:00:00:05","iaid":3,`, `"prefix":"2001:db8:7501:ff00::/62","duid":"16:05:fc:b4:00:24:1d:17:81:f7","iaid":0,`,
			`"prefix":"2001:db8:7501:ff04::/62","duid":"00:19:d1:39:35:35","iaid":2,`},
	}
	has := func(source string) bool {
		got := clitest.JSONLines(t, c.Nodes[0], "bindings", "--source", source)
		return slices.EqualFunc(got, want[source], strings.Contains)
	}
	for source := range want {
		if !has(source) {
			t.Errorf("%s: %q, want %q", source, clitest.JSONLines(t, c.Nodes[0], "bindings", "--source", source), want[source])
		}
	}
	routerFinds(t, c.Nodes[0], "2001:db8:1020::1", "2001:db8:1020::10")
	routerFinds(t, c.Nodes[0], "2001:db8:7501::1", "2001:db8:7501::5", "2001:db8:7501:ff00::/62", "2001:db8:7501:ff04::/62")
	exported, _ := run("python3 windows.py")
	plain := strings.ReplaceAll(fmt.Sprintf(windowsLeases, expires), `"`, "")
	unicodeText, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(plain, ",", "\t"))
	for _, saved := range []string{strings.ReplaceAll(plain, ",", ";") + ";;;;;;\r\n", "sep=;\r\n" + strings.ReplaceAll(plain, ",", ";"), "Z\xfcrich\r\n" + plain, unicodeText} {
		write("leases.csv", saved)
		if out, err := run("python3 windows.py"); err != nil || out != exported {
			t.Errorf("as Excel saves it, %q: %v\n%s", saved, err, out)
		}
	}
	write("leases.csv", windowsLeases[:strings.Index(windowsLeases, "\n")+1])
	write("router", "")
	for i, source := range []string{"windows", "routeros"} {
		if out, err := run(commands[i]); err == nil || !strings.Contains(out, " has no ") || !has(source) {
			t.Errorf("an export without leases removes those of %s: %v\n%s", source, err, out)
		}
	}
}
