package xmlio

import (
	"strings"
	"unsafe"
)

// maxDepth is the maximum nesting depth. It is more than any S3 request needs.
const maxDepth = 16

// Maximum number of elements per document, by root element. A size limit alone is not enough,
// because a 4-byte tag takes 15 times as much memory.
const (
	mostDelete      = 10_000 // 1,000 keys with version, ETag, size and time need 6,002
	maxElements     = 80_001 // 10,000 parts with all checksums; the largest document
	mostLifecycle   = 50_000 // 1,000 rules, each with ten tags
	mostReplication = 60_000 // like lifecycle rules, plus a destination
	mostOther       = 5_000  // settings with few rules; 64 KiB of CORS rules need 2,000
)

// elementLimit returns the maximum number of elements in a document with the given root.
func mostElements(root string) int {
	switch root {
	case "Delete":
		return mostDelete
	case "CompleteMultipartUpload":
		return maxElements
	case "LifecycleConfiguration":
		return mostLifecycle
	case "ReplicationConfiguration":
		return mostReplication
	}
	return mostOther
}

// estimateElements returns an upper bound on the number of elements in s. Comments and CDATA may
// inflate it.
func elements(s string) int { return strings.Count(s, "<") - strings.Count(s, "</") }

// Footprint returns the maximum memory in bytes that Parse allocates for s, excluding s itself.
func Footprint(s string) int64 {
	return int64(min(elements(s), maxElements)) * int64(unsafe.Sizeof(Node{}))
}

// MaxFootprint returns the worst-case Footprint of a document of the given length.
func MaxFootprint(length int64) int64 {
	return min(length/int64(len("<a/>"))+1, maxElements) * int64(unsafe.Sizeof(Node{}))
}
