package keyfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/internal/shell"
)

// maxPEM is how long a PEM file may be, in octets: a bundle of a hundred authorities is shorter.
const maxPEM = 1 << 20

// ReadCertificates returns the certificates in a PEM file (RFC 7468) of at most 1 MiB. The text is decoded as by text.ReadAll. The file must have at least one
// certificate. Plain text, private keys and key parameters are skipped. Any other block that is not a valid certificate causes an error, which names the file
// and the line.
func ReadCertificates(name string) ([]*x509.Certificate, error) {
	blocks, err := readPEM(name)
	if err != nil {
		return nil, err
	}
	var list []*x509.Certificate
	for _, b := range blocks {
		if b.isKey() || strings.HasSuffix(b.Type, " PARAMETERS") {
			continue
		}
		c, err := b.certificate(name)
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: certificate %d: %w", name, b.line, len(list)+1, err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s: no certificate in it: want PEM, which begins with -----BEGIN CERTIFICATE-----", name)
	}
	return list, nil
}

// ReadKeyPair is tls.LoadX509KeyPair for files as ReadCertificates reads them. It also returns the certificates, parsed. The key must not
// be encrypted; both may be in one file.
func ReadKeyPair(certificateFile, keyFile string) (tls.Certificate, []*x509.Certificate, error) {
	chain, err := ReadCertificates(certificateFile)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	key, err := readKey(keyFile)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	var certificates []byte
	for _, c := range chain {
		certificates = append(certificates, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pair, err := tls.X509KeyPair(certificates, key)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("%s, %s: %w", certificateFile, keyFile, err)
	}
	return pair, chain, nil
}

// readKey returns the first private key of a file, as PEM that crypto/tls reads.
func readKey(name string) ([]byte, error) {
	blocks, err := readPEM(name)
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		if !b.isKey() {
			continue
		}
		if b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["Proc-Type"] != "" { // the two forms of an encrypted key: PKCS #8, and RFC 1421 4.6.1.1
			return nil, fmt.Errorf("%s: the key is encrypted with a password; decrypt it: openssl pkey -in %s -out new.key", name, shell.Word(name))
		}
		return pem.EncodeToMemory(b.Block), nil
	}
	return nil, fmt.Errorf("%s: no private key in it: want PEM, which begins with -----BEGIN PRIVATE KEY-----", name)
}

// block is one block of a PEM file.
type block struct {
	*pem.Block
	line int
}

var (
	// boundary also matches a line with a wrong number of dashes, or with those of a word processor, so that its block is not taken for text.
	boundary = regexp.MustCompile(`[-–—]{1,5}(?:BEGIN|END) (?:[A-Z0-9]+ )*(?:CERTIFICATE|KEY|CRL)[-–—]|-----(?:BEG|END )`)
	endLine  = regexp.MustCompile(`^-----END [^-\n]*-----`) // the next block may follow in the same line
	comment  = regexp.MustCompile(`(?m)^[ \t]*#[^\r\n]*`)
)

// readPEM returns the blocks of a file.
func readPEM(name string) ([]block, error) {
	raw, err := readAtMost(name, maxPEM)
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(raw, []byte("-----BEGIN")) {
		if err := binaryFormat(raw, name, "der"); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	if text := beforeDER(raw); len(text) < len(raw) {
		return nil, fmt.Errorf("%s: line %d: a part of it is DER, not PEM: convert that part before you join the files", name, 1+bytes.Count(text, []byte("\n")))
	}
	blocks, err := blocksOf(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return blocks, nil
}

// beforeDER returns what comes before the first certificate or CRL in DER, even one that is cut off; all of raw if there is none. These begin
// with a sequence of 128 octets or more, which begins with another sequence. No text in UTF-8 has such octets.
func beforeDER(raw []byte) []byte {
	const sequence, longForm = 0x30, 0x80
	wide := bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff")) // but Japanese in UTF-16 has
	for i := 0; i+5 < len(raw); i++ {
		if n := int(raw[i+1]) - longForm; raw[i] == sequence && n >= 1 && n <= 3 && raw[i+2+n] == sequence && (!wide || firstTag(raw[i:]) != 0) {
			return raw[:i]
		}
	}
	return raw
}

// blocksOf returns the PEM blocks in the content of a file. blocksOf passes one block at a time to encoding/pem, because that package silently skips a damaged
// block.
func blocksOf(raw []byte) (blocks []block, _ error) {
	decoded, err := text.ReadAll(bytes.NewReader(raw), int64(len(raw)))
	if err != nil {
		return nil, err
	}
	const begin = "-----BEGIN"
	content := withoutMarks(decoded)
	inAnyEncoding := bytes.Count(bytes.ReplaceAll(raw, []byte{0}, nil), []byte(begin))
	if strings.Count(content, begin) < inAnyEncoding {
		return nil, errors.New("its parts have different encodings: save each as UTF-8 before you join them")
	}
	content = comment.ReplaceAllString(content, "") // a certificate that is commented out must not be trusted
	line, counted := 1, 0
	for pair := range slices.Chunk(boundary.FindAllStringIndex(content, -1), 2) {
		from, to := pair[0][0], pair[len(pair)-1][0]
		line, counted = line+strings.Count(content[counted:from], "\n"), from
		b, _ := pem.Decode([]byte(content[from:to] + endLine.FindString(content[to:])))
		if b == nil {
			return nil, fmt.Errorf("line %d: this block is damaged: it is cut off or indented, or has a wrong character", line)
		}
		blocks = append(blocks, block{b, line})
	}
	return blocks, nil
}

func (b block) isKey() bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") }

// certificate parses the block, which is in the named file.
func (b block) certificate(name string) (*x509.Certificate, error) {
	der := b.Bytes
	switch {
	case b.Type == "TRUSTED CERTIFICATE" || b.Type == "X509 CERTIFICATE":
		return nil, fmt.Errorf("it is a %s, a format of OpenSSL; convert each one: openssl x509 -in %s -out new.pem", b.Type, shell.Word(name))
	case firstTag(der) == asn1.TagOID: // Windows labels PKCS #7 as CERTIFICATE
		return nil, binaryFormat(der, name, "pem")
	case b.Type != "CERTIFICATE":
		return nil, fmt.Errorf("BEGIN %s is not a certificate; remove it from this file", b.Type)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("it is damaged: %w", err)
	}
	return c, nil
}

// binaryFormat returns an error that names the format of der and the command that converts it; nil if it is not DER. form is how the file
// is encoded, as OpenSSL's -inform wants it.
func binaryFormat(der []byte, name, form string) error {
	tag := firstTag(der)
	if tag == 0 {
		return nil
	}
	if _, err := x509.ParseCertificates(der); err == nil {
		return fmt.Errorf("it is a certificate in DER, not PEM; convert it: openssl x509 -inform der -in %s -out new.pem", shell.Word(name))
	}
	var pfx struct{ Version int }
	if _, err := asn1.Unmarshal(der, &pfx); err == nil && pfx.Version == 3 { // RFC 7292 4; keys have the version 0 or 1
		return fmt.Errorf("it is PKCS #12 (.pfx, .p12), not PEM; convert it: openssl pkcs12 -nodes -in %s -out new.pem", shell.Word(name))
	}
	if tag == asn1.TagOID {
		return fmt.Errorf("it is PKCS #7 (.p7b); convert it: openssl pkcs7 -print_certs -inform %s -in %s -out new.pem", shell.Word(form), shell.Word(name))
	}
	return fmt.Errorf("it is DER, not PEM; if it is a key, convert it: openssl pkey -inform der -in %s -out new.key", shell.Word(name))
}

// firstTag returns the tag of the first element of the ASN.1 sequence that der begins with, if that may begin a certificate, a key or a
// container of them; else 0.
func firstTag(der []byte) int {
	var sequence, first asn1.RawValue
	if _, err := asn1.Unmarshal(der, &sequence); err != nil || sequence.Tag != asn1.TagSequence || sequence.Class != asn1.ClassUniversal {
		return 0
	}
	if _, err := asn1.Unmarshal(sequence.Bytes, &first); err != nil || first.Class != asn1.ClassUniversal {
		return 0
	}
	if first.Tag == asn1.TagSequence || first.Tag == asn1.TagInteger || first.Tag == asn1.TagOID {
		return first.Tag
	}
	return 0
}
