// Package requestor is the client side of leasequery over TCP (bulk and active) and UDP. It sends a query of any type, and calls a callback
// for each client in the answer. QueryAny and QueryUDP ask several servers in turn until one has answered completely. The type Connections
// is a pool that keeps TCP connections open for the next query. Watch subscribes to changes, and stores the reported bindings in a Replica.
//
// The package follows RFC 5460 section 6, RFC 5007 4.3 (what a reply must contain) and RFC 7653 6.3 (base, start and end times). These RFCs
// have no way to resume an answer: an interrupted answer is requested again from the start, and only LEASEQUERY-DONE shows that an answer
// is complete. So QueryAny buffers an answer until it is complete, unless Config.Stream is set.
//
// With Config.TLS every connection begins with STARTTLS (RFC 7653 8.2), and no query is sent before TLS is set up.
//
// A server can fail silently in three ways:
//
//   - Its address has moved to another host. That host resets the connection at the next keepalive probe, within a second.
//   - Its host is down. The connection fails when nothing has been acknowledged for Config.UserTimeout.
//   - Its host works, but the server process hangs. Only a timeout detects this, and RFC 5460 5.6 recommends a timeout of at least 300 s.
//     So after Config.Patience, QueryAny also asks the next server, while it keeps waiting for the first server.
package requestor
