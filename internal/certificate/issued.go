package certificate

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"math/big"
	"time"
)

// Backdate is how long before its issue a certificate of `leasehold tls` becomes valid, because clocks differ.
const Backdate = time.Hour

// randomOctets is how many octets at the end of a serial number are random.
const randomOctets = 12

// NewSerial returns the serial number of a certificate that is issued at a time, and begins Backdate before it. The number begins with that
// time in microseconds, so that a revocation can separate the certificates made before it from one that is made a moment later.
func NewSerial(issued time.Time) *big.Int {
	serial := make([]byte, 8+randomOctets)
	binary.BigEndian.PutUint64(serial, uint64(issued.UnixMicro()))
	rand.Read(serial[8:]) // it never fails
	return new(big.Int).SetBytes(serial)
}

// Issued returns when a certificate was issued: exactly if its serial number is from NewSerial, and else when it begins, which may be earlier.
func Issued(c *x509.Certificate) time.Time {
	at := time.UnixMicro(new(big.Int).Rsh(c.SerialNumber, 8*randomOctets).Int64())
	if at.Add(-Backdate).Unix() == c.NotBefore.Unix() {
		return at
	}
	return c.NotBefore
}
