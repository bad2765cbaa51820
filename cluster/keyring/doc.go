// Package keyring stores the cluster's root key and implements rotation of the cluster secret.
//
//	cluster secret   32 random bytes in each node's configuration; authenticates a node to its peers
//	root key         32 random bytes that are never exposed; keys for stored data derive from it
//	record           the root key sealed under the secret, or under both secrets during a rotation
//
// A rotation has three steps, and all of its state is in the record:
//
//	rotate   also seals the root key under the new secret; peers with either secret are accepted
//	restart  the operator restarts the nodes one at a time with the new secret
//	finish   drops the old secret; cancel drops the new one instead
//
// # Invariants
//
//  1. A node learns the new secret only from its own configuration. Anyone who has the old secret
//     can act as a node until that secret is dropped, but cannot obtain the new secret that way.
//  2. The record in the system group is authoritative. Each node writes a copy to its data
//     directories before using it, because a node needs the root key before it can query the group.
//  3. The root key never changes. A record with a different root key is rejected.
//
// # Files
//
// The keyring Record is stored as JSON in two places: the file keyring.json in every data
// directory, and the document keyring/record in the system group. In the table below, a box is an
// encrypted key. Boxes and certificates are encoded in base64.
//
//	format     1
//	sequence   incremented by each change; the copy with the highest value wins
//	cluster    the cluster ID
//	current    an object with the fields secret (its fingerprint) and root (a box with the root key)
//	next       only during a rotation: the same fields for the new secret, and
//	           former     box of the current secret under the new one
//	           authority  certificate of the new secret's peer CA
//	           introduce  a cross-certificate for the current CA, signed by the new CA
//	           successor  a cross-certificate for the new CA, signed by the current CA
//	           since      when the rotation started
//	successor  the successor cross-certificate from the last rotation
//	changed    when that rotation finished
//	former     box of the secret that it dropped; decrypts session tokens for 36 h
//
//	box          nonce (12) | AES-256-GCM ciphertext (32) | tag (16)
//	             key: HKDF-SHA256(secret, no salt, info = "holdfast/cluster/v1/seal/" context, length = 32)
//	             context: "root/" or "former-secret/", followed by the cluster ID as text
//	fingerprint  HKDF-SHA256(secret, no salt, info = "holdfast/cluster/v1/fingerprint", length = 6), as hexadecimal digits
//
// A data directory without keyring.json was written by release 0.1.0. Its root key is the cluster's
// original secret.
//
// The file generated.secret exists only on a standalone server that was created without a cluster
// secret. It holds the generated secret as one line of base64. The file is synced to every data
// directory before the first keyring record is written, and is copied to drives that are added or
// replaced later.
package keyring
