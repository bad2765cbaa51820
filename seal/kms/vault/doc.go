// Package vault implements a KMS (see package kms) whose master keys are in the Transit engine of
// HashiCorp Vault or OpenBao. It uses their HTTP API:
// https://developer.hashicorp.com/vault/api-docs/secret/transit.
//
// How a data key is bound to its encryption context depends on the type of the master key:
//
//	mode 1, derived keys (derived=true)   datakey/plaintext with context; decrypt with context
//	mode 2, other AEAD keys               encrypt and decrypt with associated_data; the data key is
//	                                      generated locally, because datakey takes no associated data
//
// Vault before 1.13 ignores associated_data. The client therefore tests each mode 2 key once, and
// rejects the key if Vault decrypts a ciphertext with the wrong associated data. Earlier Holdfast
// releases did wrap data keys with such Vault versions. Those data keys are decrypted without
// associated_data, even after Vault is upgraded.
//
// Keys that support neither mode, such as RSA keys, are rejected, because their data keys would
// decrypt under any context. The client checks that a key exists before using it, because the
// encrypt endpoint would create a missing key if the policy grants the create capability.
//
// A blob consists of the byte 2, the mode (1 byte) and Vault's ciphertext ("vault:v1:…"). The
// context is sent as the SHA-256 of the domain "holdfast/vault-context/v1" followed by its
// canonical form (seal.Context.Canonical). It is hashed because proxies limit the request size,
// although Vault does not limit the size of the context.
//
// Each master key NAME requires this policy:
//
//	path "transit/keys/NAME"              { capabilities = ["read"] }
//	path "transit/datakey/plaintext/NAME" { capabilities = ["update"] }
//	path "transit/encrypt/NAME"           { capabilities = ["update"] }
//	path "transit/decrypt/NAME"           { capabilities = ["update"] }
//
// Redirects are not followed, because that would send the token to another host. Vault standby
// nodes send a redirect if they do not forward requests. The client then retries at the configured
// address on a new connection.
//
// Tokens are not renewed. With AppRole, the client logs in again before the token expires. A token
// file is read again when its token is rejected. Errors never contain tokens or data keys, but they
// do include Vault's error messages, truncated.
package vault
