package control

import "strings"

// Kea and the standard library give these errors no type and no code, so they are recognized by their texts, and only in this file.

// isNotForwarded reports whether text is the answer of a control agent that has no socket configured for the requested server.
func isNotForwarded(text string) bool {
	return strings.Contains(text, "forwarding socket is not configured")
}

// isOtherService reports whether text is the answer of a Kea server to a command that names another server as its service.
func isOtherService(text string) bool { return strings.Contains(text, "unsupported service") }

// isNotTLS reports whether crypto/tls got an answer that is not TLS.
func isNotTLS(err error) bool {
	return strings.Contains(err.Error(), "first record does not look like a TLS handshake")
}

// needsCertificate reports whether the server has sent one of the TLS alerts for a missing client certificate.
func needsCertificate(err error) bool {
	return strings.Contains(err.Error(), "tls: certificate required") || strings.Contains(err.Error(), "tls: handshake failure")
}

// isNotHTTP reports whether net/http got an answer that is not HTTP.
func isNotHTTP(err error) bool { return strings.Contains(err.Error(), "malformed HTTP") }
