// Package sigv4 authenticates and signs S3 requests with AWS Signature Version 4.
//
// Terms:
//
//   - Verifier: checks a request's signature, which is in the headers or, if presigned, in the
//     query.
//   - Identity: the signer and time of a request, or Anonymous.
//   - Payload: the framing and authentication method of the body.
//   - Body: a reader that removes the aws-chunked framing and yields the object's bytes.
//   - Chain: the chunk signatures of a body, each of which covers the previous one.
//
// Invariants:
//
//   - The package reads no clock, no environment and no network connection other than the request
//     body.
//   - The signature covers exactly what the caller uses. The path is signed as decoded (r.URL.Path)
//     and never normalized, so `..`, `//` and `%2F` mean the same to both. The query is parsed once
//     by the rules of net/url, and is rejected if net/url would drop part of it.
//   - Every x-amz-* header of a signed request must be signed, except for the SSE-C headers that a
//     presigned URL leaves to its holder (see mayBeUnsigned).
//   - A request is rejected if it repeats an authentication header (such as Authorization,
//     x-amz-date or x-amz-content-sha256) or query parameter, or if it uses two authentication
//     methods.
//   - An unknown access key costs the same work as a bad signature, and both result in status 403.
//     As on AWS, the codes differ (InvalidAccessKeyId and SignatureDoesNotMatch). Access key IDs
//     are not secret, and clients use the code to tell users what to correct.
//   - Read returns the last byte of a body only after checking the SHA-256, the final chunk
//     signature, the trailers and the end of the stream. A caller that reads exactly DecodedLength
//     bytes without waiting for io.EOF is therefore safe. Verifier.Body itself checks an empty
//     body.
//   - A body never yields more than DecodedLength bytes, and memory use does not grow with its
//     size.
//
// # Chunked bodies
//
// A body with one of the STREAMING- payload types is framed as follows. Only signed types have the
// chunk-signature extension.
//
//	chunk    = hex-size [";chunk-signature=" 64 hex] CRLF data CRLF
//	last     = "0"      [";chunk-signature=" 64 hex] CRLF
//	trailer  = name ":" value (CRLF / LF)
//	body     = *chunk last CRLF                                        without trailers
//	body     = *chunk last *trailer CRLF [CRLF]                        unsigned trailers
//	body     = *chunk last *trailer [CRLF] "x-amz-trailer-signature:" 64 hex CRLF CRLF
//
// The example in the S3 documentation and the MinIO clients end a trailer with a lone LF and a
// second CRLF. The AWS SDKs write a single CRLF.
//
// A signed chunk of up to maxStaged bytes is verified before any of it is returned. It is read
// directly into the caller's buffer if it fits, and into a pooled buffer otherwise. A larger chunk
// is streamed while it is hashed, but its last piece is withheld until the signature is verified.
// The caller therefore gets an error before the end of the chunk and of the body.
//
// AWS rejects chunks smaller than 8 KiB, except for the last one. This package accepts them.
//
// See "Authenticating Requests (AWS Signature Version 4)" in the Amazon S3 API Reference, and its
// pages on headers, queries and chunked uploads with and without trailers.
package sigv4
