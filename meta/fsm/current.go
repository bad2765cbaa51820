package fsm

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// decodeCurrent is a fast equivalent of proto.Unmarshal for Current records. Speed matters because
// one LIST page reads a thousand records. All decoded strings point into a single copy of the
// record, which reduces time and allocations by two thirds. If the record has an unknown field, for
// example from a newer release, decodeCurrent falls back to proto.Unmarshal.
func decodeCurrent(b []byte, c *metapb.Current) error {
	var text string
	for rest := b; len(rest) > 0; {
		field, wire, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return corruptionError("current version", protowire.ParseError(n))
		}
		rest = rest[n:]
		switch wire {
		case protowire.VarintType:
			v, n := protowire.ConsumeVarint(rest)
			if n < 0 {
				return corruptionError("current version", protowire.ParseError(n))
			}
			if !setVarintField(c, field, v) {
				return decodeCurrentFallback(b, c)
			}
			rest = rest[n:]
		case protowire.BytesType:
			v, n := protowire.ConsumeBytes(rest)
			if n < 0 {
				return corruptionError("current version", protowire.ParseError(n))
			}
			if text == "" {
				text = string(b)
			}
			end := len(b) - len(rest) + n
			if !setStringField(c, field, text[end-len(v):end]) {
				return decodeCurrentFallback(b, c)
			}
			rest = rest[n:]
		default:
			return decodeCurrentFallback(b, c)
		}
	}
	return nil
}

func decodeCurrentFallback(b []byte, c *metapb.Current) error {
	if err := proto.Unmarshal(b, c); err != nil {
		return corruptionError("current version", err)
	}
	return nil
}

func setVarintField(c *metapb.Current, field protowire.Number, v uint64) bool {
	switch field {
	case 2:
		c.Sequence = v
	case 3:
		c.Size = v
	case 5:
		c.ModifiedMs = int64(v)
	case 6:
		c.DeleteMarker = v != 0
	case 7:
		c.Sealed = v != 0
	case 9:
		c.ChecksumAlgorithm = metapb.Checksum_Algorithm(v)
	case 10:
		c.ChecksumType = metapb.Checksum_Type(v)
	case 11:
		c.NullVersion = v != 0
	case 12:
		c.Inlined = v != 0
	case 13:
		c.Older = v != 0
	case 14:
		c.Locked = v != 0
	case 16:
		c.Managed = v != 0
	case 30:
		c.Away = v != 0
	default:
		return false
	}
	return true
}

func setStringField(c *metapb.Current, field protowire.Number, v string) bool {
	switch field {
	case 1:
		c.VersionId = []byte(v)
	case 4:
		c.Etag = v
	case 8:
		c.StorageClass = v
	case 15:
		c.Owner = v
	case 17:
		c.Writer = v
	default:
		return false
	}
	return true
}
