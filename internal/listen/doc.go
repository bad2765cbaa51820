// Package listen serves TLS and plain HTTP on one port. A Listener peeks at the first byte of each
// connection. A TLS handshake starts with 0x16, which cannot be the first byte of an HTTP request.
// Accept returns a *tls.Conn or a plain connection, so that http.Server sets Request.TLS correctly.
//
// # Invariants
//
//   - Accept never blocks on a silent client. Each new connection is classified on its own
//     goroutine, within PeekTimeout.
//   - At most MaxPending connections await classification. Beyond that, the oldest is closed, so
//     idle connections cannot lock others out.
//   - At most MaxConns connections are open. Further connections are closed immediately.
//   - Close closes the connections that Accept has not returned. The others belong to the server.
//   - HTTP/2 is not offered. Many large transfers are slower over one TCP window than over many
//     connections, and S3 clients use HTTP/1.1.
//
// # Large writes
//
// By default, crypto/tls starts each connection with packet-sized records (dynamic record sizing),
// and makes one system call per record of at most 16 KiB. This package uses full-size records from
// the start, and coalesces them:
//
//	tls.Conn.Write ─► record ─► record ─► … ─► corkedConn, buffers 8 full records ─► one write
//
// The first 4 KiB of a response count as a full record, because net/http writes them separately. A
// small object therefore takes one write. A partial record ends a message and flushes the buffer.
// If a message ends with a full record, it is flushed when the server reports the connection idle
// (ConnState) or after HoldTime, whichever comes first. Buffered data never waits for the client.
package listen
