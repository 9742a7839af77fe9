package keyfile_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/test/catest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestNoPartOfAJoinedFileIsSkipped(t *testing.T) {
	list, err := x509.CreateRevocationList(nil, &x509.RevocationList{Number: big.NewInt(1)},
		&x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	errtest.Must(t, err)
	armor := func(der string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: []byte(der)}))
	}
	folder, der := catest.New(t), string(list)
	for i, tc := range [][2]string{
		{der + der + "\r\n", "2 <nil>"},
		{der + armor(der) + der, "3 <nil>"},
		{der + der[:50], "CRL 2: it is damaged"},
		{armor(der) + der[:50], "CRL 2: it is damaged"},
		{der + "<html>", "what follows CRL 1"},
		{armor(der + der), "something follows"},
		{armor("\x30\x04\x30\x02\x30\x00"), "crlnumber"},
	} {
		lists, err := keyfile.ReadCRLs(folder.Write("joined.crl", []byte(tc[0])))
		if got := fmt.Sprint(len(lists), err); !strings.Contains(got, tc[1]) {
			t.Errorf("case %d: %s, want %s", i, got, tc[1])
		}
	}
	file, _ := folder.Issue("a", time.Hour, "a.example")
	text, err := os.ReadFile(file)
	errtest.Must(t, err)
	block, _ := pem.Decode(text)
	if _, err := keyfile.ReadCertificates(folder.Write("joined.pem", append(text, block.Bytes...))); err == nil {
		t.Error("a certificate in DER behind one in PEM is skipped")
	}
}
