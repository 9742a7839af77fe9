// Package certificate checks that certificates are strong enough (RFC 9325), decides when to warn of their end, and lists
// the names of a certificate's holder. Both kinds of TLS use it: with relays on the leasequery port (package starttls) and between the
// cluster's own ports (package mtls). It opens no connection.
package certificate
