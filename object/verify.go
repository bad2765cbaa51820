package object

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"hash"
	"io"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// versionScanPageSize is the number of versions fetched per query during a scan.
const versionScanPageSize = 1000

// VerifyStats counts the versions that VerifyObjects has processed, by outcome.
type VerifyStats struct {
	Read           int64 // read and verified, possibly after shards were rebuilt
	Damaged        int64 // data does not match its checksum
	KeyUnavailable int64 // skipped because the SSE-C key is required, or the KMS denied access to the key
	Unreadable     int64 // temporarily unreadable
	Remote         int64 // skipped because the data is still at the import source
}

// VerifyObjects reads the objects in a group and verifies each against its checksum. It skips
// objects that need an SSE-C key. If parity alone cannot identify the corrupt shards of an object,
// VerifyObjects uses the checksum to find them and starts rebuilding them. All data is also written
// to sink, which can throttle the scan.
func (e *Engine) VerifyObjects(ctx context.Context, group uint32, sink io.Writer, onProgress func(fraction float64)) (VerifyStats, error) {
	var stats VerifyStats
	for after := ""; ; {
		buckets, more, err := e.ListBuckets(ctx, "", after, bucketPageSize)
		if err != nil {
			return stats, err
		}
		for i := range buckets {
			if err := e.verifyBucket(ctx, group, buckets[i].Name, sink, &stats); err != nil && !kind.Is(err, kind.NoSuchBucket) {
				return stats, err
			}
			if !more && after == "" {
				onProgress(float64(i+1) / float64(len(buckets)))
			}
		}
		if !more || len(buckets) == 0 {
			return stats, nil
		}
		after = buckets[len(buckets)-1].Name
	}
}

func (e *Engine) verifyBucket(ctx context.Context, group uint32, bucket string, sink io.Writer, stats *VerifyStats) error {
	b, err := e.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return err
	}
	q := &metapb.ListVersions{Limit: versionScanPageSize}
	for {
		a, err := e.cfg.Metadata.Query(ctx, group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_ListVersions{ListVersions: q}})
		if err != nil {
			return err
		}
		for _, en := range a.Entries {
			if en.Current.GetDeleteMarker() {
				continue
			}
			t := target{bucket: b.id, bucketName: bucket, key: en.Key, group: meta.GroupForKey(e.cfg.Metadata.Groups(), b.id, en.Key), versioning: b.Versioning}
			switch err := e.verifyVersion(ctx, t, en, sink, stats); {
			case ctx.Err() != nil:
				return ctx.Err()
			// ignore versions deleted since the listing
			case err == nil || kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion):
			case kind.Is(err, kind.Corrupt):
				stats.Damaged++
				e.cfg.Logger.Error("object is corrupt: checksum mismatch", "bucket", bucket, "key", en.Key, "version", newVersionEntry(en).VersionID, "error", err)
			default:
				stats.Unreadable++
				e.cfg.Logger.Warn("cannot read an object; will retry in the next deep scrub", "bucket", bucket, "key", en.Key, "error", err)
			}
		}
		if !a.Truncated || len(a.Entries) == 0 {
			return nil
		}
		last := a.Entries[len(a.Entries)-1]
		q.KeyAfter, q.SequenceAfter = last.Key, last.Current.GetSequence()
	}
}

// verifyVersion reads one version in full and updates stats.
func (e *Engine) verifyVersion(ctx context.Context, t target, entry *metapb.Entry, sink io.Writer, stats *VerifyStats) error {
	m, err := e.queryVersion(ctx, t, newVersionEntry(entry).VersionID, &metapb.GetVersion{})
	switch {
	case err != nil:
		return err
	case m.Origin != nil:
		stats.Remote++
		return nil
	case isSSEC(m.Envelope):
		stats.KeyUnavailable++
		if slices.ContainsFunc(m.Parts, e.reader.suspects.containsPart) {
			e.cfg.Logger.Warn("SSE-C object has inconsistent shards; read the object with its key to repair them",
				"bucket", t.bucketName, "key", t.key, "version", newVersionEntry(entry).VersionID)
		}
		return nil
	}
	f := resolvedVersion{target: t, manifest: m, Info: infoFromManifest(t, m)}
	if m.Envelope != nil {
		// These errors mean that the KMS key is disabled or deleted.
		if err := e.loadManagedKey(ctx, &f); kind.Is(err, kind.InvalidRequest) || kind.Is(err, kind.AccessDenied) {
			stats.KeyUnavailable++
			return nil
		} else if err != nil {
			return err
		}
		defer f.key.Zero()
	}
	if err := e.reader.verifyAndRepair(ctx, f, sink); err != nil {
		return err
	}
	stats.Read++
	return nil
}

// verifyAndRepair reads an object in full. Whenever it finds corrupt shards, it waits for them to
// be rebuilt and reads the object again.
func (dr *dataReader) verifyAndRepair(ctx context.Context, version resolvedVersion, sink io.Writer) (err error) {
	for range maxVerifyAttempts {
		var corrupt corruptDataIDs
		version.corrupt = &corrupt
		if version.key != nil {
			_, err = dr.streamObject(ctx, version, 0, version.Size, sink) // verified by the authentication tag of each chunk
		} else {
			err = dr.verifyUnencrypted(ctx, version, sink)
		}
		if err != nil || len(corrupt) == 0 {
			return err
		}
		if err := dr.waitForRepairs(ctx, corrupt); err != nil {
			return err
		}
	}
	return kind.New(kind.Unavailable, "corrupt shards are still being rebuilt")
}

// waitForRepairs waits until the corrupt shards of the given data have been rebuilt.
func (dr *dataReader) waitForRepairs(ctx context.Context, dataIDs corruptDataIDs) error {
	limited, cancel := context.WithTimeout(ctx, repairWaitTimeout)
	defer cancel()
	for _, data := range dataIDs {
		if err := dr.cfg.Shards.WaitForReadRepair(limited, data); err != nil && ctx.Err() == nil {
			return kind.Wrap(kind.Unavailable, err, "corrupt shards are still being rebuilt")
		} else if err != nil {
			return err
		}
	}
	return nil
}

// repairWaitTimeout is how long a scrub waits for the repairs of one object before moving on. The
// limit is needed because a drive can hang.
const repairWaitTimeout = 10 * time.Minute

// maxVerifyAttempts limits how many times an object with corrupt shards is read. Each attempt
// rebuilds a few of those shards.
const maxVerifyAttempts = 10

// verifyUnencrypted verifies an unencrypted object against its MD5. A multipart object is verified
// part by part.
func (dr *dataReader) verifyUnencrypted(ctx context.Context, version resolvedVersion, sink io.Writer) error {
	m := version.manifest
	defer dr.readers.register(m.Parts)()
	if !m.Multipart {
		// Accept a match with either the object's ETag or the part's ETag, because one of them may
		// not be an MD5. Parts written by PutWithTail have random ETags, and an adopted object
		// keeps the ETag of its source.
		etags := []string{m.Etag}
		if len(m.Parts) == 1 {
			etags = append(etags, m.Parts[0].Etag)
		}
		return dr.verifySpan(ctx, md5Span{m.Parts, etags}, sink, version.corrupt)
	}
	for i, p := range m.Parts {
		if err := dr.verifySpan(ctx, md5Span{m.Parts[i : i+1], []string{p.Etag}}, sink, version.corrupt); err != nil {
			return err
		}
	}
	return nil
}

// md5Span is a run of consecutive unencrypted parts covered by a single MD5.
type md5Span struct {
	parts []*metapb.Part
	etags []string // candidates for the expected MD5
}

func (s md5Span) matches(sum hash.Hash) bool {
	return slices.Contains(s.etags, hex.EncodeToString(sum.Sum(nil)))
}

func (dr *dataReader) verifySpan(ctx context.Context, span md5Span, sink io.Writer, corruptIDs *corruptDataIDs) error {
	sum := md5.New()
	for _, p := range span.parts {
		if err := dr.streamPart(ctx, nil, p, 0, int64(p.Size), io.MultiWriter(sum, sink), corruptIDs); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(span.etags, func(etag string) bool { return len(etag) == 2*md5.Size }) {
		return nil // no MD5 was stored
	}
	md5Matched := span.matches(sum)
	// Suspect data may have corrupt parity even if the MD5 matches.
	if md5Matched && !slices.ContainsFunc(span.parts, dr.suspects.containsPart) {
		return nil
	}
	return dr.findCorruptShards(ctx, span, md5Matched, sink, corruptIDs)
}
