package xmlio

import (
	"strings"
	"unsafe"
)

// maxDepth is the maximum nesting depth. It is more than any S3 request needs.
const maxDepth = 16

// The maximum number of elements in a document, depending on its root element. Limiting the
// document size is not enough, because a parsed 4-byte tag occupies 15 times its size in memory.
const (
	maxDeleteElements      = 10_000 // 1,000 keys with version, ETag, size and time need 6,002 elements
	maxElements            = 80_001 // 10,000 parts with all checksums; the largest document
	maxLifecycleElements   = 50_000 // 1,000 rules, each with ten tags
	maxReplicationElements = 60_000 // like lifecycle rules, plus a destination
	maxOtherElements       = 5_000  // settings with few rules; 64 KiB of CORS rules need 2,000 elements
)

// elementLimit returns the maximum number of elements in a document with the given root.
func elementLimit(root string) int {
	switch root {
	case "Delete":
		return maxDeleteElements
	case "CompleteMultipartUpload":
		return maxElements
	case "LifecycleConfiguration":
		return maxLifecycleElements
	case "ReplicationConfiguration":
		return maxReplicationElements
	}
	return maxOtherElements
}

// estimateElements returns an upper bound on the number of elements in s. The result may be too
// high if s contains comments or CDATA.
func estimateElements(s string) int { return strings.Count(s, "<") - strings.Count(s, "</") }

// Footprint returns the maximum memory in bytes that Parse allocates for s, excluding s itself.
func Footprint(s string) int64 {
	return int64(min(estimateElements(s), maxElements)) * int64(unsafe.Sizeof(Node{}))
}

// MaxFootprint returns the worst-case Footprint of a document of the given length.
func MaxFootprint(length int64) int64 {
	return min(length/int64(len("<a/>"))+1, maxElements) * int64(unsafe.Sizeof(Node{}))
}
