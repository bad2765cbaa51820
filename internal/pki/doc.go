// Package pki manages a node's TLS certificates. The key of the cluster's certificate authority
// (CA) is derived from the cluster's root key. The CA key is therefore never stored, and all nodes
// issue their S3 server certificates under the same CA. Certificates for connections between nodes
// (see Peer) use a separate CA, which is derived from the cluster secret and changes when that
// secret is rotated.
//
//	certs/
//	  ca.pem        the CA certificate, for clients to trust                   0644
//	  public.crt    the server's certificate                                   0644
//	  private.key   the server's key (ECDSA P-256)                             0600
//
// A server certificate issued by this package is renewed if it is not yet valid, expires within 30
// days, lacks a required host name, or does not match its key. Renewal does not require a restart.
// An externally issued certificate is served as is and never overwritten. A running server loads a
// new external certificate within an hour.
//
// The file public.crt is written before private.key. If a crash leaves a self-issued certificate
// without its key, both are regenerated at the next start. Because of this order, a key that has no
// certificate cannot have been written by this package.
package pki
