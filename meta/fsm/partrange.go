package fsm

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// A ranged read of an object with thousands of parts needs full details only for the parts that
// overlap the range. For the other parts, the number and size are enough.

// maxNarrowRange is the maximum length, in plaintext bytes, of a narrow range. The response for a
// narrow range omits the details of the parts outside the range. Longer ranges need those details,
// because the caller requests only some placements at first and uses the data IDs of the remaining
// parts to look up their placements later.
const maxNarrowRange = 1 << 30

// isNarrowRange reports whether q is a ranged read of at most maxNarrowRange bytes. It returns
// false for a HEAD request, which queries only the first byte but needs the details of all parts.
func isNarrowRange(q *metapb.GetVersion) bool {
	return q.PlaceTo > 1 && q.PlaceTo > q.PlaceFrom && q.PlaceTo-q.PlaceFrom <= maxNarrowRange
}

// loadManifestRange is like loadManifest, but parts outside the plaintext range [from, to) have
// only their number and size.
func loadManifestRange(r Reader, objectKey []byte, sequence, from, to uint64) (*metapb.Manifest, error) {
	b, err := readManifestBytes(r, objectKey, sequence)
	if err != nil {
		return nil, err
	}
	m, parts := &metapb.Manifest{}, partCollector{from: from, to: to}
	if b, err = parts.extractParts(b); err == nil {
		err = decodeManifest(b, m)
	}
	if err != nil {
		return nil, corruptionError("manifest", err)
	}
	for n := range m.PartRecords {
		b, err := r.Get(partsKey(objectKey, sequence, n))
		if err != nil {
			return nil, fmt.Errorf("fsm: read manifest parts: %w", err)
		}
		before := len(parts.all)
		if _, err = parts.extractParts(b); err != nil || len(parts.all) == before {
			return nil, corruptionError(fmt.Sprintf("parts record %d of manifest %d is missing", n, sequence), err)
		}
	}
	m.Parts = parts.all
	restoreStreamIDs(m.Parts...)
	return m, nil
}

// partCollector collects the parts of a manifest. It fully decodes only the parts that overlap the
// requested range.
type partCollector struct {
	from, to uint64
	end      uint64 // end offset of the parts added so far
	all      []*metapb.Part
	slab     []metapb.Part // allocated up to partSlabSize at a time
}

const (
	partSlabSize = 64

	fieldParts      = 7 // field number in Manifest
	fieldPartNumber = 1 // field numbers in Part
	fieldPartSize   = 2
)

// extractParts adds the parts of the encoded manifest b to the collector. It returns the manifest's
// other fields in encoded form.
func (p *partCollector) extractParts(b []byte) (rest []byte, err error) {
	for len(b) > 0 {
		field, wire, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		l := protowire.ConsumeFieldValue(field, wire, b[n:])
		if l < 0 {
			return nil, protowire.ParseError(l)
		}
		if field == fieldParts && wire == protowire.BytesType {
			part, _ := protowire.ConsumeBytes(b[n:])
			err = p.addPart(part)
		} else {
			rest = append(rest, b[:n+l]...)
		}
		if err != nil {
			return nil, err
		}
		b = b[n+l:]
	}
	return rest, nil
}

func (p *partCollector) addPart(b []byte) error {
	if len(p.slab) == 0 {
		p.slab = make([]metapb.Part, min(partSlabSize, len(p.all)+1))
	}
	part := &p.slab[0]
	p.slab, p.all = p.slab[1:], append(p.all, part)
	for rest := b; len(rest) > 0; {
		field, wire, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return protowire.ParseError(n)
		}
		l := protowire.ConsumeFieldValue(field, wire, rest[n:])
		if l < 0 {
			return protowire.ParseError(l)
		}
		if wire == protowire.VarintType && field <= fieldPartSize {
			v, _ := protowire.ConsumeVarint(rest[n:])
			if field == fieldPartNumber {
				part.Number = uint32(v)
			} else {
				part.Size = v
			}
		}
		rest = rest[n+l:]
	}
	begin := p.end
	p.end += part.Size
	if p.end <= p.from || begin >= p.to {
		return nil
	}
	return proto.Unmarshal(b, part)
}
