// Package history checks that operations on a versioned key are linearizable. Clients concurrently
// write, read and delete a few keys through all nodes, and every request and response is recorded.
// A checker then searches for a sequential order that explains all responses. If there is none, the
// history is a counterexample.
//
// # What is checked
//
// Each key in the versioned bucket is modeled as a stack. Put, conditional Put, Copy and
// CompleteMultipartUpload push a version with a unique body, and Delete pushes a delete marker.
// Deleting a version removes it from the stack. Get returns the top entry, or any entry by version
// ID. Once no requests are in flight, ListObjectVersions must return exactly the final stack, from
// the top down.
//
// With Config.Rotation, other clients write, read, tag and delete SSE-C objects, rotate their keys
// and copy them onto themselves. Such an object is modeled as the body and the SSE-C key of its
// current version.
//
// # Unknown outcomes
//
// A request without a definite response may have been applied or may be applied later, so it has no
// end time. If such a request would push a version that was never observed and is not in the final
// listing, it cannot have been applied, because no client can delete a version that it has not
// seen. These requests are pruned, since a few hundred of them would make the search infeasible.
//
// # What is not checked
//
// Keys are checked independently, because S3 guarantees no ordering between them. Package load
// checks listings during concurrent writes. Modification times, metadata and tags are ignored.
package history
