// Package bulk is the TCP server for bulk and active leasequery. It admits connections, reads messages, runs several queries on one
// connection concurrently, streams their answers, and sends changes to subscribers. It also implements the server side of STARTTLS, and
// enforces the limits, rates and timeouts of requestors. Package leasequery builds the messages. A server created with NewIPv4 answers
// DHCPv4 (RFC 6926) in the same way, without TLS and subscriptions. The differences between DHCPv6 and DHCPv4 are hidden behind the Go
// interface "family".
//
// The server follows RFC 5460 (sections 5.1, 5.6 and 7) and RFC 7653 (section 9). Where the RFCs allow a choice, the server behaves as
// follows:
//
//   - A message that cannot be answered is discarded and counted, and the connection stays open. Only a frame that is too short for a
//     DHCPv6 header ends the connection, because the server then cannot know where the next message begins.
//   - At the connection limit, new connections of known requestors wait in a queue, as they would in the kernel's backlog. The server
//     handles no messages of a waiting connection, and the connection does not count as accepted (RFC 5460 7.1).
//   - At the query limit, or above a requestor's rate, the server stops reading. Further queries wait in the requestor's socket (RFC 5460
//     7.3).
//   - A query on a connection that has a subscription gets MalformedQuery, and the subscription continues. If a requestor asks for a
//     subscription while queries run on the connection, the server refuses the subscription with a status. The connection then closes when
//     the running answers are complete.
//   - If a requestor closes its sending side (TCP half-close), its subscription ends at once. Its running queries are still answered
//     completely; then the server closes the connection.
//   - STARTTLS must be the first message. Data that came before TLS is never treated as if it had come inside TLS. Inside TLS, close_notify
//     takes the place of closing the sending side. A requestor with an unknown address may only send STARTTLS; the server then identifies
//     the requestor by its certificate.
//   - When an answer cannot continue, it ends with a status. The other answers on its connection then end in the same way, and the
//     connection closes.
//
// Each connection has two goroutines. The receiver reads messages and starts queries. The sender serves the running answers in turn,
// collects their messages in one buffer, and writes the buffer with one system call. When one goroutine stops, the other stops too. If a
// requestor reads a long answer quickly, its connection gets a larger buffer for a while. If a requestor reads nothing for a second, the
// buffer is freed, and only the unsent messages are kept. The main types in the code are "admission" (decides which connections may be
// open), "conn" (one connection), "inbox" (the data received on a connection), and "sender" (writes the messages of a connection).
//
// The sender goroutine of a subscription sleeps until the Hub of package active wakes it after a change. It also wakes when its idle timer
// expires, and then sends a keepalive message. After a change, the sender collects everything that has changed since its previous write. So
// a slow subscriber gets fewer and larger writes, and uses no extra memory on the server. Between writes the sender holds no view of the
// state.
package bulk
