package shell_test

import (
	"os/exec"
	"testing"

	"github.com/leasehold/leasehold/internal/shell"
)

func TestShellReadsWhatWasQuoted(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("needs bash")
	}
	for _, text := range []string{"kea", "", "Kea North", "a;echo b #", "it's", `"$HOME"`, "`echo`", `a\`, "~", "*", "[::1]:547", "{a,b}", "%s", "Köln", "a\n'1", "\u202e", "\xff"} {
		got, err := exec.Command("bash", "-c", "printf '<%s>' "+shell.Word(text)).Output()
		if err != nil || string(got) != "<"+text+">" {
			t.Errorf("%q, written as %s, is read as %q, %v", text, shell.Word(text), got, err)
		}
	}
}

func TestCommand(t *testing.T) {
	for _, tc := range [][4]string{
		{"forget %s --agent %s", "kea", "%s b", "forget kea --agent '%s b'"},
		{"forget %s --agent %s", "--all", "-b", "forget --agent -b -- --all"},
		{"add %s %s --tls", "-a", "::1", "add --tls -- -a ::1"},
		{"cp %s/*.pem %s/${m%%=*}", "a b", "c", "cp 'a b'/*.pem c/${m%%=*}"},
	} {
		if got := shell.Command(tc[0], tc[1], tc[2]); got != tc[3] {
			t.Errorf("got %s, want %s", got, tc[3])
		}
	}
}
