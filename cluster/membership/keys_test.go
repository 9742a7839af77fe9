package membership

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestReadKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "gossip.keys")
	write := func(text string) {
		t.Helper()
		errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
	}
	first, second := NewKey(), base64.StdEncoding.EncodeToString(make([]byte, 16))
	plain := "# since May\n" + first + "\n\n" + second + " # old\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plain)
	errtest.Must(t, err)
	for name, text := range map[string]string{
		"plain":               plain,
		"with a mark":         "\ufeff" + plain,
		"joined files":        "\ufeff" + first + "\n\ufeff" + second,
		"in UTF-16":           wide,
		"of Windows":          strings.ReplaceAll(plain, "\n", "\r\n"),
		"with blanks":         "  " + first + "\t \n" + second + "\u00a0\n",
		"without the padding": strings.ReplaceAll(plain, "=", ""),
	} {
		write(text)
		got, err := ReadKeys(file)
		if err != nil || len(got) != 2 || base64.StdEncoding.EncodeToString(got[0]) != first || !bytes.Equal(got[1], make([]byte, 16)) {
			t.Errorf("a file %s: %d keys, %v", name, len(got), err)
		}
	}
	for text, want := range map[string]string{
		"":                                    "it has no gossip key",
		"# nothing\n\n":                       "it has no gossip key",
		first + "\nsecret!\n":                 "line 2: the gossip key is not base64",
		"\r\n\r\n" + first[:28] + "\r\n":      "line 3: the gossip key has 21 octets, want 16, 24 or 32",
		strings.Repeat(first+"\n", maxKeys+1): "line 9: more than 8 gossip keys",
		strings.Repeat("#", maxKeysFile+1):    "longer than 65536 octets",
	} {
		write(text)
		_, err := ReadKeys(file)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), file) || strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), first[:8]) {
			t.Errorf("%.40q: %v, want %q", text, err, want)
		}
	}
	if _, err := ReadKeys(file + ".none"); err == nil || !strings.Contains(err.Error(), "gossip.keys.none") {
		t.Errorf("a file that is not there: %v", err)
	}
}
