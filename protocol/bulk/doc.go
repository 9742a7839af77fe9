// Package bulk is the TCP server of bulk and active leasequery. It decides which connections may be open, reads messages, runs several
// queries of one connection side by side, streams their answers, and sends subscribers what changes. It also has the server's side of
// STARTTLS, and the limits, rates and timeouts of requestors. Package leasequery makes the content of the messages. A server made with
// NewIPv4 answers DHCPv4 (RFC 6926) in the same way, without TLS and subscriptions; the interface family has all that differs.
//
// It follows RFC 5460 (sections 5.1, 5.6 and 7) and RFC 7653 (section 9). Where the RFCs leave a choice:
//
//   - A message that cannot be answered is discarded and counted, and its connection goes on. Only a frame that is too short for a DHCPv6
//     header ends the connection: after it the server cannot know where the next message begins.
//   - At its limit of connections the server lets those of known requestors wait in a queue, as they would in the kernel's backlog: it
//     handles none of their messages, and they do not count as accepted (RFC 5460 7.1).
//   - At its limit of queries, or above a requestor's rate, the server stops reading. Further queries wait in the requestor's socket (RFC
//     5460 7.3).
//   - A query on a connection that has a subscription gets MalformedQuery, and the subscription continues. A subscription that is requested
//     while queries run is refused with a status, and the connection closes after the running answers.
//   - A subscription ends at once when its requestor closes its sending side. A requestor of queries that does so still gets every running
//     answer completely; then the server closes the connection.
//   - STARTTLS must be the first message. Data that came before TLS is never treated as if it had come inside TLS. Inside TLS, close_notify
//     takes the place of closing the sending side. A requestor with an unknown address may only send STARTTLS; its certificate then shows
//     who it is.
//   - When an answer cannot continue, it ends with a status. The other answers of its connection then end in the same way, and the
//     connection closes.
//
// Each connection has two goroutines. The receiver reads messages and begins queries. The sender takes turns between the running answers, collects
// their messages in one buffer, and writes it with one system call. When one of the two stops, the other stops too. A requestor that reads a long
// answer quickly gets a larger buffer for a while. One that has read nothing for a second loses its buffer, and only its unsent messages are kept. In
// the code, admission decides which connections may be open, conn is one of them, inbox holds what was read from it, and sender is its sender.
//
// The sender of a subscription sleeps until package active wakes it after a change, or until its timer runs out; then it only reports that
// nothing has changed. When it wakes, it collects everything that has changed since its previous write. So a slow subscriber gets fewer and
// larger writes, and costs no more memory. Between writes it holds no part of the state.
package bulk
