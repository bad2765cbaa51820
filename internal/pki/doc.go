// Package pki manages a node's TLS certificates. The key of the cluster's certificate authority is
// derived from the cluster's root key, so it is never stored, and all nodes issue their S3 server
// certificates under the same authority. Certificates for connections between nodes (see Peer) use
// a separate authority, which is derived from the cluster secret and changes with it.
//
//	certs/
//	  ca.pem        the authority's certificate, for clients to trust          0644
//	  public.crt    the server's certificate                                   0644
//	  private.key   the server's key (ECDSA P-256)                             0600
//
// A server certificate issued by this package is renewed, even while the server runs, if it has
// fewer than 30 days left, lacks a required host name, or does not match its key. An externally
// issued certificate is served as is and never replaced. A running server picks it up within an
// hour.
//
// public.crt is written before private.key. If a crash leaves a self-issued certificate without its
// key, both are regenerated at the next start. A key without a certificate is never one that this
// package wrote.
package pki
