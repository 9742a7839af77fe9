// Package starttls implements TLS on the leasequery port, for servers and requestors: STARTTLS of RFC 7653 (6.2.2, 8.2, 9.1) with the
// profile of RFC 9325 (BCP 195, which replaced RFC 7525). It loads certificate files, reloads them when they change, performs the
// handshake, verifies the peer, and reads the names in the peer's certificate.
//
//   - Only TLS 1.3 and 1.2 are allowed. TLS 1.2 is limited to cipher suites with ECDHE key exchange and AEAD encryption. Key exchange
//     prefers ML-KEM if both sides support it, and otherwise uses X25519, P-256 or P-384. There is no compression, renegotiation or early
//     data: crypto/tls does not implement them for servers.
//   - Session tickets are disabled. There are few connections and they stay open long, so session resumption would save little. Also, a
//     resumed session would still trust a certificate whose CA has been removed.
//   - Both sides present a certificate and verify the peer's certificate (RFC 7653 9.1: MUST). A requestor's certificate needs the extended
//     key usage clientAuth. A server's certificate needs the usage serverAuth, and must contain the name that the requestor dialed. RSA
//     keys need at least 2048 bits, and SHA-1 signatures are refused.
//   - Names are read only from the subject alternative name, never from the common name.
//   - The server refuses a requestor's certificate if it is on a revocation list in Files.CRL, or if the callback of
//     Credentials.RefuseRevoked rejects it. A revocation also ends open connections (Credentials.OnRevoked). The CRL file and the CA bundle
//     are reloaded without a restart; removing a CA applies from the next handshake on. A Client does not check whether the server's
//     certificate is revoked.
//
// Credentials holds the server's files in memory, and checks them for changes every few seconds. Conn is the server's connection after the
// handshake. Unlike a *tls.Conn, a Conn can continue to write after a write deadline has expired. Client is the requestor's side of TLS.
package starttls
