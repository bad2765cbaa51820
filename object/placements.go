package object

import (
	"context"
	"slices"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// maxPlacementsPerQuery limits the number of part placements in one response. The placements of
// 10,000 parts would not fit in a message between nodes.
const maxPlacementsPerQuery = 4000

// placementRangeEnd returns a new end offset for the byte range [from, to), so that the range
// covers no more than roughly maxPlacementsPerQuery parts. It assumes that every part except the
// last has at least MinPartSize bytes. If to is 0, the original range extends to the end of the
// object.
func placementRangeEnd(from, to uint64) uint64 {
	limit := from + maxPlacementsPerQuery*MinPartSize
	if to == 0 {
		return limit
	}
	return min(to, limit)
}

// loadMissingPlacements fetches any placements that are missing from m. It considers only the parts
// that overlap the byte range [from, to).
func (e *Engine) loadMissingPlacements(ctx context.Context, t target, m *metapb.Manifest, from, to uint64) error {
	var rest []*metapb.Part
	end := uint64(0)
	for _, p := range m.GetParts() {
		begin := end
		end += p.Size
		if len(p.DataId) > 0 && p.Placement == nil && (to == 0 || end > from && begin < to) {
			rest = append(rest, p)
		}
	}
	for page := range slices.Chunk(rest, maxPlacementsPerQuery) {
		q := &metapb.GetData{}
		for _, p := range page {
			q.DataIds = append(q.DataIds, p.DataId)
		}
		a, err := e.cfg.Metadata.Query(ctx, t.group, &metapb.Query{Op: &metapb.Query_GetData{GetData: q}})
		if err != nil {
			return err
		}
		for i, p := range page {
			if i >= len(a.Data) || a.Data[i].Placement == nil {
				return kind.New(kind.Unavailable, "the shards of %q were deleted during the lookup; retry the request", t.key)
			}
			p.Placement = a.Data[i].Placement
		}
	}
	return nil
}
