// Package rpc is the transport between nodes: gRPC over mutual TLS 1.3. It defines no services.
//
//	Identity   this process's certificate, role, cluster and version
//	Server     serves peers; each method is registered with the roles that may call it
//	Pool       connections to peers: Conn for unary calls, Exchange and Stream for large transfers
//	Bulk       a protobuf message with one large field that is not copied
//	Channel    short bidirectional messages without HTTP/2, for metadata groups
//	Path       how the pool connects to a peer: directly, with small packets, or through a relay
//
// TLS performs only the handshake. Package record then encrypts the connection with keys exported
// from TLS, because TLS records would cost two more copies of each byte. gRPC sees an ordinary
// net.Conn.
//
// Invariants:
//
//   - Both sides must present a certificate derived from the cluster secret (ErrSecret).
//   - Both sides must support a common protocol level (ErrVersion; see package release).
//   - Neither side may be a copy of a running node or cluster (see package roster).
//   - Each request and response carries the sender's cluster ID. Calls between different clusters
//     are rejected (ErrCluster). If only one side belongs to a cluster, only methods that permit
//     the Forming role may be called. Both sides log rejections, once per minute for each reason.
//   - Errors keep their kind (see package kind) across the wire. gRPC's own errors have the kind
//     Unavailable, Timeout or Canceled. If errors.Is(err, ErrNotSent), the peer never saw the call.
//     Otherwise the call may have been executed.
//   - A unary call or a step of an Exchange that has no deadline gets CallTimeout. Streams and
//     channels last until their context is done.
//   - A panic in a handler is logged and returned as the call's error.
//   - Stop waits for unary calls, streams and exchanges in progress, but not for idle streams or
//     channels.
//   - A stream whose exchange did not complete normally is never reused.
//
// See proto/nodepb for the rules on changing messages and methods in a running cluster. The format
// of records and channels is negotiated by ALPN (see creds.go). A new format gets a new name, and
// servers accept both names for one release.
package rpc
