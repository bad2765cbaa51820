package object

import (
	"context"
	"crypto/md5"
	"io"

	"holdfast/erasure/fanout"
	"holdfast/internal/kind"
)

// findCorruptShards identifies the corrupt shards of unencrypted parts by checking the data against
// its MD5, and starts rebuilding those shards. The md5Matched argument indicates whether a normal
// read of the parts matched the MD5.
//
// For an inconsistent stripe, it first tries the data on which a majority of the shards agree. If
// there is no majority or the MD5 does not match, it tries every combination of shards. Each
// combination is applied to all inconsistent stripes of a part.
func (dr *dataReader) findCorruptShards(ctx context.Context, span md5Span, md5Matched bool, sink io.Writer, corruptIDs *corruptDataIDs) error {
	var refs []fanout.Ref
	for _, useMajority := range []bool{true, false} {
		search := fanout.NewSearch(md5.New(), useMajority)
		var err error
		if refs, err = dr.searchSpan(ctx, search, span, sink); md5Matched && kind.Is(err, kind.Corrupt) {
			return nil // the search hit its limit; treat it as inconclusive, as below
		} else if err != nil {
			return err
		}
		if corrupt, ok := search.Match(span.matches); ok {
			for _, ref := range refs {
				// If a read returned corrupt data although all shards are intact, the corruption
				// must be in a cache.
				if stripes := corrupt[ref.Data]; len(stripes) > 0 || len(corrupt) == 0 && !md5Matched {
					dr.repairShards(ref, stripes, corruptIDs)
				}
			}
			return nil
		}
		if !search.MajorityUsed() {
			break
		}
	}
	if md5Matched { // The data is still readable. The scrub will report the inconsistency as unresolved.
		return nil
	}
	if len(refs) == 0 {
		return kind.New(kind.Corrupt, "part %d does not match its stored MD5", span.parts[0].Number)
	}
	return kind.New(kind.Corrupt, "no combination of the shards of %s matches the MD5 of part %d", refs[0].Data, span.parts[0].Number)
}

// searchSpan adds the parts of span to search, and writes each decoded stripe to sink. It returns
// the parts that are erasure-coded.
func (dr *dataReader) searchSpan(ctx context.Context, search *fanout.Search, span md5Span, sink io.Writer) ([]fanout.Ref, error) {
	var refs []fanout.Ref
	for _, p := range span.parts {
		if len(p.DataId) == 0 {
			search.AddInline(p.Inline)
			continue
		}
		ref, err := shardRefForPart(p)
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
		search.StartPart(ref)
		for n := range ref.Layout.Stripes() {
			s, err := dr.cfg.Shards.ReadStripe(ctx, ref, n)
			if err != nil {
				return nil, err
			}
			data, err := search.AddStripe(ctx, s)
			if err != nil {
				return nil, err
			}
			if _, err := sink.Write(data); err != nil {
				return nil, err
			}
		}
	}
	return refs, nil
}
