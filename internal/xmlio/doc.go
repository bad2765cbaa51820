// Package xmlio reads and writes S3's XML.
//
// Input is untrusted. Parse limits the nesting depth and the number of elements, rejects DTDs, and
// uses time and memory proportional to the input size, which the caller must limit. Element
// validates small documents, such as bucket settings, against a one-line schema. Unknown, missing,
// duplicate and malformed elements result in MalformedXML.
package xmlio
