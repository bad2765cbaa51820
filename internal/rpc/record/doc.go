// Package record encrypts a connection between two nodes with keys exported from its TLS handshake.
// gRPC and channels use it as an ordinary net.Conn.
//
// # Format
//
// After the TLS handshake, both sides send the following big-endian records instead of TLS records:
//
//	0              4                4+n    4+n+16
//	┌──────────────┬────────────────┬──────┐
//	│ n, 32 bits   │ encrypted (n)  │ tag  │   n is 1 to 16,384. AES-128-GCM, with n as additional data
//	└──────────────┴────────────────┴──────┘
//
// Each direction has a 32-byte secret from ExportKeyingMaterial("EXPORTER-holdfast-records", no
// context) (RFC 8446, section 7.5). The client's secret comes first. HKDF-Expand (SHA-256, info
// "holdfast records") expands a secret into a key (16 bytes), an initialization vector (12) and the
// next secret (32). Records are numbered from 0. The nonce is the initialization vector with its
// last eight bytes XORed with the big-endian record number. After 2^22 records, both sides switch
// to the next secret and restart the numbering at 0. Record boundaries have no meaning to the
// reader.
package record
