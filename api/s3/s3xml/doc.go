// Package s3xml encodes the XML responses of the S3 API and parses its XML requests. It works on
// plain values and does no I/O. Bucket settings are handled by the packages under bucket/ instead.
//
// Each response is a struct with an Encode method, which writes the elements in the same order as
// AWS. The result is a pooled buffer that the caller must free.
package s3xml
