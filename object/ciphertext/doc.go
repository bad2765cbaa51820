// Package ciphertext encodes SSE-C versions so that they can be transferred between clusters
// without their keys. Replication, import and rescue all use this format. The package only encodes
// and decodes, and does not depend on any storage code.
//
// # Format
//
// A transfer consists of a descriptor, which is sent in a signed header, and a body. The descriptor
// is a JSON object, in which binary values are in base64:
//
//	format        the version of the envelope: 1, or 4 or 5 for an object from MinIO. Releases
//	              before protocol level 6 accept only 1
//	version       the version ID that the envelope is bound to, in hexadecimal
//	bucket        the ID of the bucket that created the envelope, in hexadecimal
//	salt, wrapped_key, commitment
//	              the fields of the envelope (see package seal)
//	minio_iv, minio_bucket
//	              the additional fields of an envelope of version 4 or 5
//	rewrapped_ms  time of the last key rotation in place; omitted if there was none
//	key_name      the name under which the sender's bucket has registered the key, if any
//	stream        the stream ID of the first part, which identifies the ciphertext
//	etag, size    the ETag, and the length of the plaintext
//	checksum      the Checksum record of the object (see meta.proto), whose value is sealed
//	multipart     true if the object was created by a multipart upload
//	parts         the number of parts
//	skipped       the number of parts that precede the first part in the body
//
// The body has one frame per part, in ascending order of part numbers. Integers are big-endian:
//
//	┌────────────┬─────────────┬───────────────────┬─────────────────┐
//	│ length u16 │ Part record │ the part's stream │ CRC-64/NVME (8) │
//	└────────────┴─────────────┴───────────────────┴─────────────────┘
//
// The Part record (see meta.proto) has only the fields number, size, wrapped_key, stream_id and
// checksum. The length of the stream follows from size. The CRC covers the preceding bytes of the
// frame. It is needed because the receiver has no key with which to check the authentication tags.
//
// In formats 4 and 5, each wrapped_key must be a MinIO part record, and in format 1 none may be. The
// sender verifies the tag of such a record, and the receiver replaces it with its own.
package ciphertext
