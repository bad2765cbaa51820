// Package seal encrypts and decrypts object data. With SSE-C, the top-level key is a customer key,
// which the client sends with each request and the server never stores. With SSE-S3 and SSE-KMS, it
// is a data key from a KMS (see package kms). The package performs no I/O, and callers supply the
// random source.
//
// # Terminology
//
//	customer key   32 bytes from the client, held only during the request       CustomerKey
//	envelope       an object key wrapped under a customer key, for one binding  Envelope
//	object key     32 random bytes, one per object version                      ObjectKey
//	data key       32 random bytes, one per attempt to write a part             DataKey
//	stream         the sealed chunks of one part, under one data key            NewSealReader, Opener
//	stream ID      16 bytes that identify a stream and are never reused
//	binding        the bucket ID, key and version ID of an object               Binding
//	binding key    32 bytes per cluster that bind envelopes from other buckets  BindingKey
//	KMS key        32 bytes from a KMS, used to wrap object keys                KMSKey
//	managed        an object key wrapped under a KMS key, for one binding       ManagedEnvelope
//
// # Keys
//
//	customer key, or data key from a KMS
//	   │ HKDF-SHA256(salt; info = domain, binding[, KMS key reference]) ─► wrapping key | commitment
//	   ▼ AES-256-GCM
//	object key ──HKDF-Expand──► key that wraps data keys; one key per SealSmall label
//	   ▼ AES-256-GCM (part number, stream ID)
//	data key ────HKDF-Expand──► chunk key; one key per SealSmall label
//	   ▼ AES-256-GCM (counter, final; stream ID)
//	chunks
//
// Key rotation (rewrapping) creates a new envelope for the same object key. No object data is read
// or written.
//
// # Format
//
// Integers are big-endian. LP(x) is the length of x in 4 bytes, followed by x. The info string of a
// key derivation is LP(domain) followed by LP(field) for each field. The length prefixes ensure
// that different lists of fields never produce the same string.
//
// Envelope, version 1. Its four fields are stored separately (see meta.proto):
//
//	version     1
//	salt        32 bytes
//	wrapped key ┌────────────┬─────────────────┬──────────┐
//	            │ nonce (12) │ ciphertext (32) │ tag (16) │  60 bytes
//	            └────────────┴─────────────────┴──────────┘
//	commitment  32 bytes
//
//	okm        = HKDF-SHA256(secret = customer key, salt = salt, length = 64,
//	               info = LP("holdfast/sse-c/v1") LP(bucket ID) LP(key) LP(version ID))
//	okm[0:32]  = the AES-256-GCM wrapping key; additional data = "holdfast/sse-c/v1"
//	okm[32:64] = the commitment. It is compared in constant time before any decryption, which
//	             detects a wrong key or binding even for empty objects. AES-GCM alone is not
//	             key-committing. Both halves come from one derivation, so finding a second key
//	             that opens an envelope requires a SHA-256 collision.
//
// Managed envelope, version 2. It has a salt, a wrapped key and a commitment as in version 1. It
// also has these fields, which are needed to get the data key from the KMS:
//
//	method      1 = SSE-S3, 2 = SSE-KMS
//	key ID      name of the master key, 1 to 256 bytes
//	blob        the data key, wrapped by the KMS, 1 to 1024 bytes
//	context     the pairs sent by the client, in canonical form, at most 2048 bytes: the number of
//	            pairs (4 bytes), then LP(name) LP(value), sorted bytewise by name. The KMS also
//	            receives the pair aws:s3:arn, which holds the ARN of the object
//	            (arn:aws:s3:::BUCKET/KEY), or of the bucket if a bucket key is used
//	bucket key  1 if the data key is a bucket key, otherwise 0
//
//	domain     = "holdfast/sse-s3/v1" or "holdfast/sse-kms/v1"
//	okm        = HKDF-SHA256(secret = data key, salt = salt, length = 64,
//	               info = LP(domain) LP(bucket ID) LP(key) LP(version ID)
//	                      LP(key ID) LP(blob) LP(context) LP(bucket key, 1 byte))
//	okm[0:32]  = the AES-256-GCM wrapping key; additional data = domain
//	okm[32:64] = the commitment, compared before decryption
//
// An envelope therefore opens only for the object version it is bound to, regardless of what the
// KMS authenticates. It fails to open if any field is modified, even if the new value comes from
// another envelope that uses the same data key.
//
// Rebound envelope, version 3. It is a version 1 envelope that was created for the same key and
// version ID in another bucket, usually in another cluster. The receiving cluster has no customer
// key, so it keeps the salt, the wrapped key and the commitment, and adds two fields:
//
//	origin bucket  16 bytes, the ID of the bucket that created the envelope
//	binding tag    32 bytes
//
//	binding key = HKDF-SHA256(secret = the cluster's root key, no salt, length = 32,
//	                info = "holdfast/cluster/v1/sse-c-binding")
//	binding tag = HMAC-SHA256(binding key,
//	                LP("holdfast/sse-c-binding/v1") LP(bucket ID) LP(key) LP(version ID)
//	                LP(origin bucket) LP(salt) LP(wrapped key) LP(commitment))
//
// A reader checks the tag with the ID of the bucket that stores the envelope. It then opens the
// envelope as version 1, with the origin bucket in place of the bucket ID. The customer key thus
// still authenticates the key and the version ID, and the tag authenticates the bucket.
//
// Wrapped data key:
//
//	┌────────────────┬────────────┬─────────────────┬──────────┐
//	│ version u8 = 1 │ nonce (12) │ ciphertext (32) │ tag (16) │  61 bytes
//	└────────────────┴────────────┴─────────────────┴──────────┘
//
//	key             = HKDF-Expand(object key, LP("holdfast/data-key-wrap/v1"), 32)
//	additional data = version (1 byte) | part number (4) | stream ID (16)
//
// Stream of n plaintext bytes (STREAM construction of Hoang, Reyhanitabar, Rogaway and Vizár,
// 2015):
//
//	┌─────────────────┬──────────┬─────────────────┬──────────┬───┬─────────────┬──────────┐
//	│ chunk 0 (65536) │ tag (16) │ chunk 1 (65536) │ tag (16) │ … │ final chunk │ tag (16) │
//	└─────────────────┴──────────┴─────────────────┴──────────┴───┴─────────────┴──────────┘
//
//	key             = HKDF-Expand(data key, LP("holdfast/stream/v1") LP(stream ID), 32)
//	nonce           = chunk number (11 bytes) | 1 if the chunk is final, else 0 (1 byte)
//	additional data = version u8 = 1 | stream ID (16)
//
// The final chunk holds 1 to 65536 bytes of plaintext; it is empty only in an empty stream. A
// stream has no header; its format version is stored in its wrapped data key. The index of the
// final chunk is computed from the plaintext length in the metadata. A stream therefore fails to
// open even if it is truncated exactly at a chunk boundary.
//
// A small value, such as a checksum of the plaintext, is sealed under a key derived from a label
// and from K, which is an object key or a data key:
//
//	┌────────────────┬────────────┬────────────────┬──────────┐
//	│ version u8 = 1 │ nonce (12) │ ciphertext (n) │ tag (16) │
//	└────────────────┴────────────┴────────────────┴──────────┘
//
//	okm = HKDF-Expand(K, LP("holdfast/small/v1") LP(label), 64)
//	key = okm[0:32]; additional data = version (1 byte)
//	okm[32:64] is the writer's key for generating nonces; readers do not need it.
//
// The label is "checksum" for the checksum of an object or part. A part that has another kind of
// checksum also stores a CRC-64/NVME, with the label "crc64nvme".
//
// # Objects from MinIO
//
// An SSE-C object that MinIO encrypted is stored without its customer key, from protocol level 6.
// It keeps MinIO's object key and ciphertext. Each of its parts is a DARE 2.0 stream: a sequence of
// packages that consist of a header, up to 65536 bytes of ciphertext, and a tag of 16 bytes.
//
//	header          = 0x20 | cipher (1 byte) | plaintext length - 1 (2, little-endian) | nonce (12)
//	cipher          = 0 for AES-256-GCM, 1 for ChaCha20-Poly1305
//	additional data = the first 4 bytes of the header
//
// All headers of a stream have the same nonce, except that the top bit of its first byte is set
// only in the last package. To decrypt a package, its number, from 0, is XORed into the last 4
// bytes of the nonce, little-endian. The conversion checks and removes every header, which leaves
// the chunk layout above. An empty stream has no package, and is stored as 16 zero bytes.
//
// MinIO envelope, version 4. It has no commitment and no origin bucket:
//
//	salt, MinIO IV  both hold MinIO's IV, 32 bytes
//	wrapped key     MinIO's sealed key, 64 bytes: one package that holds the object key
//	MinIO bucket    the name of the bucket in MinIO, 1 to 63 bytes without a slash
//	binding tag     32 bytes
//
//	package key = HMAC-SHA256(customer key, MinIO IV | "SSE-C" | "DAREv2-HMAC-SHA256" |
//	                MinIO bucket | "/" | key without a trailing slash)
//	binding tag = HMAC-SHA256(binding key,
//	                LP("holdfast/sse-c-minio-binding/v1") LP(bucket ID) LP(key) LP(version ID)
//	                LP(origin bucket) LP(salt) LP(wrapped key) LP(commitment)
//	                LP(MinIO IV) LP(MinIO bucket))
//
// Rotated MinIO envelope, version 5. A key rotation, or a copy of the object onto itself, creates
// it. It is like version 1, but keeps the MinIO IV, and derives okm with a different string:
//
//	info = LP("holdfast/sse-c-minio/v1") LP(bucket ID) LP(key) LP(version ID) LP(MinIO IV)
//
// In another bucket, it remains version 5. It then has an origin bucket as in version 3, and a
// binding tag as in version 4. Absent fields are empty in the input of the tag.
//
// A MinIO part record takes the place of the wrapped data key. It has 55 bytes:
//
//	┌────────────────┬───────────┬─────────────┬────────────┬────────────────────┬──────────┐
//	│ version u8 = 2 │ cipher u8 │ part key u8 │ nonce (12) │ plaintext size u64 │ tag (32) │
//	└────────────────┴───────────┴─────────────┴────────────┴────────────────────┴──────────┘
//
//	nonce      = the nonce of the headers, with the top bit of its first byte cleared
//	stream key = the object key if part key is 0, or
//	             HMAC-SHA256(object key, part number (4 bytes, little-endian)) if it is 1
//	tag        = HMAC-SHA256(binding key,
//	               LP("holdfast/sse-c-minio-part/v1") LP(bucket ID) LP(key) LP(MinIO IV)
//	               LP(part number, 4 bytes) LP(stream ID) LP(the first 23 bytes of the record))
//
// The tag is needed because DARE authenticates neither an empty stream nor the start of a stream.
// An object key from an envelope of version 4 or 5 opens only these records, and no other key opens
// them. The customer key authenticates this distinction, so even the binding key cannot attach a
// MinIO part record to a native object.
//
// # Random numbers
//
// Readers use salts, nonces and keys exactly as stored. The writer does not use random bytes
// directly for them. It mixes in other inputs, to limit the damage if the random source repeats its
// output:
//
//   - The salt and nonce of an envelope are HKDF(object key, random bytes, binding). Different
//     object keys never share a salt, and therefore never share a wrapping key.
//   - A data key and its nonce are HKDF(object key, random bytes, part number, stream ID). Even if
//     the random bytes are identical, two data keys differ as long as their part numbers or stream
//     IDs differ.
//   - The nonce of a small value is an HMAC of random bytes and the plaintext.
//   - A data key from NewDataKey can seal only once, and a key from OpenDataKey cannot seal at all
//     (ErrKeyUsed).
//
// One risk remains. If the random source repeats its output, NewObjectKey can return the same key
// twice. Two streams then share a data key if they also have the same part number, stream ID and
// random bytes. A source wrapped with Guard detects the repetition and returns an error.
//
// # Invariants
//
//   - Every fmt verb and encoder prints a key as REDACTED, even inside another struct.
//   - No (key, nonce) pair is used to seal two different plaintexts.
//   - An Opener writes the plaintext of a chunk only after it has authenticated the whole chunk and
//     its position in the stream.
//   - A reader from NewSealReader never returns the final chunk if its source returns an error or
//     has the wrong length.
//
// The list of parts in an object is not authenticated. Each part is bound to its object key, part
// number and stream ID, so parts cannot be reordered, modified or copied from another object.
// However, an attacker who can write the metadata could remove a whole part. The list cannot be
// sealed, because an upload is completed without the customer key.
//
// Zero clears only the key bytes that this package holds. It cannot clear the key schedules inside
// crypto/aes. Nor can it clear copies that the Go runtime makes, for example when a stack grows.
package seal
