package fsm

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// Protobuf field numbers of the map fields in a Manifest.
const (
	fieldHeaders  = 9
	fieldMetadata = 10
)

// encodeManifest is a faster version of encode for manifests, the largest and most common records.
// The protobuf library sorts maps by reflection, which costs more than encoding all other fields.
// The maps are therefore encoded by hand and appended after the other fields, which is still valid
// protobuf.
func encodeManifest(m *metapb.Manifest) ([]byte, error) {
	headers, metadata := m.Headers, m.Metadata
	m.Headers, m.Metadata = nil, nil
	size := proto.Size(m)
	b := make([]byte, 0, size+mapSize(headers)+mapSize(metadata))
	b, err := proto.MarshalOptions{Deterministic: true, UseCachedSize: true}.MarshalAppend(b, m)
	m.Headers, m.Metadata = headers, metadata
	if err != nil {
		return nil, fmt.Errorf("fsm: encode manifest: %w", err)
	}
	return appendMap(appendMap(b, fieldHeaders, headers), fieldMetadata, metadata), nil
}

// encodeVersion encodes a manifest as one or more record values, and sets m.PartRecords. The first
// value is the main record, which holds up to about maxBytes bytes of parts. The other values are
// overflow records for the remaining parts.
func encodeVersion(m *metapb.Manifest, maxBytes int) (values [][]byte, err error) {
	groups := splitParts(m.Parts, maxBytes)
	all := m.Parts
	m.Parts, m.PartRecords = groups[0], uint32(len(groups)-1)
	first, err := encodeManifest(m)
	m.Parts = all
	if err != nil {
		return nil, err
	}
	values, size := append(make([][]byte, 0, len(groups)), first), len(first)
	for _, g := range groups[1:] {
		b, err := encode(&metapb.Manifest{Parts: g})
		if err != nil {
			return nil, err
		}
		values, size = append(values, b), size+len(b)
	}
	if size > maxManifest {
		return nil, errManifestTooLarge
	}
	return values, nil
}

// splitParts splits parts into groups of at most maxBytes bytes. A part that exceeds maxBytes gets
// its own group. The result has at least one group.
func splitParts(parts []*metapb.Part, maxBytes int) (groups [][]*metapb.Part) {
	begin, size := 0, 0
	if len(parts) > 1 {
		for i, p := range parts {
			n := 1 + protowire.SizeBytes(proto.Size(p))
			if size+n > maxBytes && i > begin {
				groups = append(groups, parts[begin:i])
				begin, size = i, 0
			}
			size += n
		}
	}
	return append(groups, parts[begin:])
}

// mapEntrySize returns the encoded size of a map entry, excluding its own tag and length. The key
// and the value each have a one-byte tag.
func mapEntrySize(k, v string) int {
	return 2 + protowire.SizeBytes(len(k)) + protowire.SizeBytes(len(v))
}

func mapSize(m map[string]string) (size int) {
	for k, v := range m {
		size += 1 + protowire.SizeBytes(mapEntrySize(k, v))
	}
	return size
}

func appendMap(b []byte, field protowire.Number, m map[string]string) []byte {
	var buf [16]string
	keys := buf[:0]
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for _, k := range keys {
		v := m[k]
		b = protowire.AppendTag(b, field, protowire.BytesType)
		b = protowire.AppendVarint(b, uint64(mapEntrySize(k, v)))
		b = protowire.AppendTag(b, 1, protowire.BytesType)
		b = protowire.AppendString(b, k)
		b = protowire.AppendTag(b, 2, protowire.BytesType)
		b = protowire.AppendString(b, v)
	}
	return b
}

// decodeManifest is a fast equivalent of proto.Unmarshal for the output of encodeManifest. It
// decodes the trailing maps by hand, and falls back to proto.Unmarshal for any other field order.
func decodeManifest(b []byte, m *metapb.Manifest) error {
	head, ok := mapsOffset(b)
	if !ok {
		return proto.Unmarshal(b, m)
	}
	if err := proto.Unmarshal(b[:head], m); err != nil {
		return err
	}
	for rest := b[head:]; len(rest) > 0; {
		field, _, n := protowire.ConsumeTag(rest) // already validated by mapsOffset
		entry, l := protowire.ConsumeBytes(rest[n:])
		rest = rest[n+l:]
		k, v, ok := parseMapEntry(entry)
		if !ok {
			proto.Reset(m)
			return proto.Unmarshal(b, m)
		}
		into := &m.Headers
		if field == fieldMetadata {
			into = &m.Metadata
		}
		if *into == nil {
			*into = map[string]string{}
		}
		(*into)[k] = v
	}
	return nil
}

// mapsOffset returns the offset of the first map field in b. ok is false if b is malformed or
// another field follows the maps.
func mapsOffset(b []byte) (offset int, ok bool) {
	inMaps := false
	for at := 0; at < len(b); {
		field, wire, n := protowire.ConsumeTag(b[at:])
		if n < 0 {
			return 0, false
		}
		l := protowire.ConsumeFieldValue(field, wire, b[at+n:])
		if l < 0 {
			return 0, false
		}
		isMap := (field == fieldHeaders || field == fieldMetadata) && wire == protowire.BytesType
		if inMaps && !isMap {
			return 0, false
		}
		inMaps = isMap
		at += n + l
		if !inMaps {
			offset = at
		}
	}
	return offset, true
}

// parseMapEntry parses a key and value as written by appendMap.
func parseMapEntry(b []byte) (k, v string, ok bool) {
	text := string(b)
	for want := protowire.Number(1); want <= 2; want++ {
		field, wire, n := protowire.ConsumeTag(b)
		if n < 0 || field != want || wire != protowire.BytesType {
			return "", "", false
		}
		value, l := protowire.ConsumeBytes(b[n:])
		if l < 0 {
			return "", "", false
		}
		end := len(text) - len(b) + n + l
		k, v = v, text[end-len(value):end]
		b = b[n+l:]
	}
	return k, v, len(b) == 0 && utf8.ValidString(k) && utf8.ValidString(v)
}
