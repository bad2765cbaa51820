// Package record encrypts a connection between two nodes with keys exported from its TLS handshake.
// gRPC and rpc.Channel use the encrypted connection as an ordinary net.Conn.
//
// Unlike TLS, the format has no message for closing a connection. HTTP/2 marks the end of each
// call explicitly, so the calls on a cut connection fail instead of returning truncated data. Keys
// change every 2^22 records, about a sixth of the number that TLS 1.3 allows per key.
//
// # Format
//
// After the TLS handshake, both sides send records in the following format instead of TLS records:
//
//	0              4                4+n    4+n+16
//	┌──────────────┬────────────────┬──────┐
//	│ n, 32 bits   │ encrypted (n)  │ tag  │
//	└──────────────┴────────────────┴──────┘
//
// The length n is big-endian and ranges from 1 to 16,384. The payload is encrypted with
// AES-128-GCM, using the four length bytes as additional data. Record boundaries are not visible to
// the application, which reads a byte stream.
//
// Each direction has its own 32-byte secret. Both secrets come from a single call to
// ExportKeyingMaterial (RFC 8446, section 7.5) with the label "EXPORTER-holdfast-records" and no
// context. The first 32 bytes are the secret for data that the client sends, and the next 32 bytes
// are the secret for data that the server sends. HKDF-Expand with SHA-256 and the info string
// "holdfast records" expands a secret into a 16-byte key, a 12-byte initialization vector and the
// next 32-byte secret, in that order.
//
// Records are numbered from 0 in each direction. The nonce is the initialization vector with its
// last eight bytes XORed with the big-endian record number. After 2^22 records in one direction,
// the sender and the receiver switch to the next secret and restart the numbering at 0.
package record
