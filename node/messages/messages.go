// Package messages contains the definitions shared by node/client and node/server: the RPC method
// names, and conversions between shard types and protobuf messages. The messages are documented in
// proto/nodepb.
package messages

import (
	"math"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/proto/nodepb"
)

// Names of the gRPC service and its methods. See proto/nodepb.
const (
	Service = "holdfast.node.v1.Shards"

	Write    = "Write"
	Read     = "Read"
	Stat     = "Stat"
	Verify   = "Verify"
	Prefetch = "Prefetch"
	Scrub    = "Scrub"
	Digests  = "Digests"
	Delete   = "Delete"
	List     = "List"
	Drives   = "Drives"
)

// MaxPageSize is the maximum number of shards in one request or response. It keeps
// messages well below the size limit.
const MaxPageSize = 10_000

// FullMethodName returns the fully qualified gRPC name of a method.
func FullMethodName(name string) string { return "/" + Service + "/" + name }

// MaxStatusStringLen is the maximum length in bytes of the path and reason in a Status message.
const MaxStatusStringLen = 1 << 10

// FromShard converts a shard ID to its protobuf message.
func FromShard(s node.Shard) *nodepb.Shard {
	return &nodepb.Shard{Data: s.Data[:], Index: uint32(s.Index)}
}

// ToShard converts a protobuf message to a shard ID. A nil message yields the zero Shard.
func ToShard(m *nodepb.Shard) (node.Shard, error) {
	if m == nil {
		return node.Shard{}, nil
	}
	data, err := id.FromBytes[id.Data](m.GetData())
	if err != nil || m.GetIndex() > math.MaxUint8 {
		return node.Shard{}, invalidArgument("invalid shard ID")
	}
	return node.Shard{Data: data, Index: uint8(m.GetIndex())}, nil
}

// FromSpec converts a shard spec to its protobuf message.
func FromSpec(s node.Spec) *nodepb.Spec {
	return &nodepb.Spec{Shard: FromShard(s.Shard), K: uint32(s.K), M: uint32(s.M), BlockLen: s.BlockLen, Length: s.Length}
}

// ToSpec converts a protobuf message to a shard spec and validates it. The drive may apply stricter
// limits.
func ToSpec(m *nodepb.Spec) (node.Spec, error) {
	shard, err := ToShard(m.GetShard())
	if err != nil {
		return node.Spec{}, err
	}
	if m.GetK() > node.MaxShards || m.GetM() > node.MaxShards {
		return node.Spec{}, invalidArgument("invalid erasure scheme %d+%d", m.GetK(), m.GetM())
	}
	s := node.Spec{Shard: shard, K: uint8(m.GetK()), M: uint8(m.GetM()), BlockLen: m.GetBlockLen(), Length: m.GetLength()}
	return s, ValidateSpec(s)
}

// ValidateSpec returns an error if the geometry in s is invalid. The same check is used for reads
// and writes.
func ValidateSpec(s node.Spec) error {
	switch {
	case s.Data.IsZero():
		return invalidArgument("shard has no data ID")
	case s.K < 1 || int(s.K)+int(s.M) > node.MaxShards || int(s.Index) >= int(s.K)+int(s.M):
		return invalidArgument("invalid shard index or erasure scheme: index %d, scheme %d+%d", s.Index, s.K, s.M)
	case s.BlockLen < 1 || s.BlockLen > node.MaxBlockLen:
		return invalidArgument("block length %d is out of range", s.BlockLen)
	case s.Length > math.MaxInt64 || s.Length/uint64(s.BlockLen) >= math.MaxUint32:
		return invalidArgument("shard length %d is too large", s.Length)
	}
	return nil
}

// ToDriveID converts bytes to a drive ID.
func ToDriveID(b []byte) (id.Drive, error) {
	d, err := id.FromBytes[id.Drive](b)
	if err != nil {
		return d, invalidArgument("invalid drive ID")
	}
	return d, nil
}

// FromStatus converts a drive status to its protobuf message.
func FromStatus(s node.Status) *nodepb.Status {
	return &nodepb.Status{
		Id: s.ID[:], Path: kind.TruncateMessage(s.Path, MaxStatusStringLen), Out: s.Out, Reason: kind.TruncateMessage(s.Reason, MaxStatusStringLen), ReadOnly: s.ReadOnly,
		TotalBytes: s.TotalBytes, FreeBytes: s.FreeBytes, Shards: s.Shards, FileSystem: s.FileSystem, ReserveBytes: s.ReserveBytes, Rotational: s.Rotational,
		ReadErrors: s.ReadErrors, ReclaimableBytes: s.ReclaimableBytes,
	}
}

// ToStatus converts a protobuf message to a drive status.
func ToStatus(m *nodepb.Status) (node.Status, error) {
	name, err := ToDriveID(m.GetId())
	return node.Status{
		ID: name, Path: m.GetPath(), Out: m.GetOut(), Reason: m.GetReason(), ReadOnly: m.GetReadOnly(),
		TotalBytes: m.GetTotalBytes(), FreeBytes: m.GetFreeBytes(), Shards: m.GetShards(), FileSystem: m.GetFileSystem(), ReserveBytes: m.GetReserveBytes(), Rotational: m.GetRotational(),
		ReadErrors: m.GetReadErrors(), ReclaimableBytes: m.GetReclaimableBytes(),
	}, err
}

func invalidArgument(format string, args ...any) error {
	return kind.New(kind.InvalidArgument, "wire: "+format, args...)
}
