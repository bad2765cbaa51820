// Package meta defines how metadata groups are numbered and which group owns a key.
//
// Its subpackages form the metadata service. From the bottom up, they are fsm (the pure state
// machine), replica (Raft replicas on drives), wire (messages between nodes and leader discovery)
// and client (requests and safe retries).
package meta

import (
	"github.com/zeebo/xxh3"

	"holdfast/internal/id"
)

const (
	// SystemGroup is the group that stores buckets, users, drives and the cluster layout.
	SystemGroup uint32 = 0
	// DefaultGroups is the default number of object groups. They are numbered from 1.
	DefaultGroups uint32 = 16
)

// GroupForKey returns the number of the group that owns a key in a bucket. The result is between 1
// and numGroups, and is derived from the XXH3-64 hash of the bucket ID and the key, modulo
// numGroups. The mapping is part of the storage format, so the number of groups in a cluster never
// changes.
func GroupForKey(numGroups uint32, bucket id.Bucket, key string) uint32 {
	var buf [256]byte
	b := append(buf[:0], bucket[:]...)
	b = append(b, key...)
	return 1 + uint32(xxh3.Hash(b)%uint64(numGroups))
}
