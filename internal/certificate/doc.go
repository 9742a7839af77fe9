// Package certificate checks that certificates are strong enough (RFC 9325), decides when to warn of their expiry, and lists the
// names of a certificate's holder. It is used for TLS with relays on the leasequery port (package starttls), and for TLS on the
// cluster's ports (package mtls). It opens no connection.
package certificate
