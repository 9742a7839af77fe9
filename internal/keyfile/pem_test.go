package keyfile_test

import (
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

func saved(t *testing.T, content string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "saved.pem")
	errtest.Must(t, os.WriteFile(name, []byte(content), 0o600))
	return name
}

func newPair(t *testing.T, name string) (certificate, key string) {
	t.Helper()
	_, pair, err := authority.New(name, time.Hour)
	errtest.Must(t, err)
	return string(pair.Certificate), string(pair.Key)
}

func utf16(s string, order unicode.Endianness, mark unicode.BOMPolicy) string {
	out, _ := unicode.UTF16(order, mark).NewEncoder().String(s)
	return out
}

// encodings are the ways in which a file is saved.
var encodings = map[string]func(string) string{
	"plain":           func(s string) string { return s },
	"no last newline": strings.TrimSpace,
	"Notepad":         func(s string) string { return text.Mark + strings.ReplaceAll(s, "\n", "\r\n") },
	"PowerShell": func(s string) string {
		return utf16(strings.ReplaceAll(s, "\n", "\r\n"), unicode.LittleEndian, unicode.UseBOM)
	},
	"big-endian": func(s string) string { return utf16(s, unicode.BigEndian, unicode.UseBOM) },
}

func TestJoinedFilesInAllEncodings(t *testing.T) {
	a, key := newPair(t, "a")
	b, _ := newPair(t, "b")
	old, _ := newPair(t, "commented out")
	between := "\nsubject=CN = Zürich\n# " + strings.ReplaceAll(old, "\n", "\n# ") + "\n"
	wide := map[string]bool{"PowerShell": true, "big-endian": true}
	for first, one := range encodings {
		for second, other := range encodings {
			for _, content := range []string{one(a) + other(b) + one(key), one(key+a) + other(between+b)} {
				file := saved(t, content)
				_, list, err := keyfile.ReadKeyPair(file, file)
				if first != second && (wide[first] || wide[second]) {
					if err == nil || !strings.Contains(err.Error(), "different encodings") {
						t.Errorf("%s, then %s: %d certificates, %v", first, second, len(list), err)
					}
					continue
				}
				if err != nil || len(list) != 2 || list[0].Subject.CommonName != "a" || list[1].Subject.CommonName != "b" {
					t.Errorf("%s, then %s: %d certificates, %v", first, second, len(list), err)
				}
			}
		}
		if got, err := keyfile.ReadPassword(saved(t, one("pä ss\n"))); got != "pä ss" || err != nil {
			t.Errorf("%s: password %q, %v", first, got, err)
		}
	}
}

func TestTextThatIsNotUnderstood(t *testing.T) {
	a, _ := newPair(t, "a")
	for want, content := range leasetest.Refused("# the authority\n" + a) {
		file := saved(t, content)
		_, certificates := keyfile.ReadCertificates(file)
		_, lists := keyfile.ReadCRLs(file)
		_, password := keyfile.ReadPassword(file)
		for _, err := range []error{certificates, lists, password} {
			if !errors.Is(err, want) || !strings.Contains(err.Error(), file) {
				t.Errorf("%v, want the file's name and %q", err, want)
			}
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	a, key := newPair(t, "a")
	damaged := fmt.Sprintf("line %d: this block is damaged", strings.Count(a, "\n")+1)
	der := func(s string) string { b, _ := pem.Decode([]byte(s)); return string(b.Bytes) }
	sequence := func(elements ...any) []byte { b, _ := asn1.Marshal(elements); return b }
	p7b := sequence(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 2})
	for name, tc := range map[string]struct{ certificate, key, want string }{
		"wrong character":  {a + a[:40] + "!" + a[41:] + a, key, damaged},
		"line lost":        {a + strings.Join(slices.Delete(strings.Split(a, "\n"), 2, 3), "\n"), key, "certificate 2: it is damaged"},
		"cut off":          {a + a[:200], key, damaged},
		"cut off in BEGIN": {a + a[:14], key, damaged},
		"cut, then a good": {"\n\n" + a[:200] + a, key, "line 3: this block is damaged"},
		"no BEGIN":         {a + a[20:], key, fmt.Sprintf("line %d: this block is damaged", 2*strings.Count(a, "\n"))},
		"other dashes":     {a + strings.ReplaceAll(a, "-----", "——-"), key, damaged},
		"a part with CR":   {a + strings.ReplaceAll("# b\n"+a, "\n", "\r"), key, damaged},
		"trusted":          {a + strings.ReplaceAll(a, "CERT", "TRUSTED CERT"), key, "TRUSTED CERTIFICATE, a format of OpenSSL; convert each one: openssl x509"},
		"request":          {a + strings.ReplaceAll(a, "CERTIFICATE", "CERTIFICATE REQUEST"), key, "BEGIN CERTIFICATE REQUEST is not a certificate"},
		"DER":              {der(a), key, "openssl x509 -inform der"},
		"PKCS #7":          {string(p7b), key, "openssl pkcs7 -print_certs -inform der"},
		"PKCS #7 as PEM":   {string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p7b})), key, "openssl pkcs7 -print_certs -inform pem"},
		"PKCS #12":         {string(sequence(3, []int{1})), key, "openssl pkcs12"},
		"empty":            {"", key, "no certificate in it"},
		"too long":         {a + strings.Repeat("\n", 1<<20), key, "longer than 1048576 octets"},
		"key in DER":       {a, der(key), "openssl pkey -inform der"},
		"key cut off":      {a, key[:100], "line 1: this block is damaged"},
		"no key":           {a, a, "no private key in it"},
		"encrypted":        {a, strings.ReplaceAll(key, "PRIV", "ENCRYPTED PRIV"), "password; decrypt it: openssl pkey"},
		"encrypted, old":   {a, strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n", 1), "password; decrypt it: openssl pkey"},
	} {
		_, _, err := keyfile.ReadKeyPair(saved(t, tc.certificate), saved(t, tc.key))
		if err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(err.Error(), "saved.pem") {
			t.Errorf("%s: %v, want the file's name and %q", name, err, tc.want)
		}
	}
}
