// Package leasequery decides how a DHCPv6 leasequery is answered, and builds the messages. It does no network I/O. It follows RFC 5007
// (leasequery), RFC 5460 (bulk leasequery) and RFC 7653 (active leasequery). DESIGN.md in this folder explains the choices that they leave open.
//
// An Engine creates an Answer for a query over TCP, and a Batch for queries over UDP. A query goes through these steps, and answer.go calls them:
//
//	step                                    type           file
//	parse the query                         query          parse.go
//	check the requestor's rights            shownOptions   rights.go, restriction.go
//	select the clients                      selection      select.go
//	choose the bindings of each client      report         report_leases.go
//	encode them as OPTION_CLIENT_DATA       encoder        encode.go
//	put that into REPLY, DATA and DONE      messages       messages.go
//	decide how the answer ends              endFacts       end.go
//
// A query for a span of time takes select_span.go and report_span.go instead. A Subscription follows the changes in place of a selection, and
// makes its reports with report_changes.go.
//
// A view is an immutable snapshot of the state. An answer is consistent because it is built from one view; a subscription always reads the newest.
// A client has entries: each is a binding, or an end, which is the record of a binding that has ended. A relay chain is the sequence of relays
// that a client's message came through. Building a message allocates no memory.
package leasequery
