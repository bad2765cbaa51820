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
const examinePage = 1000

// VerifyStats counts the versions that VerifyObjects has processed, by outcome.
type Examined struct {
	Read      int64 // verified, possibly after shards were rebuilt
	Damaged   int64 // data does not match its checksum
	Customer  int64 // skipped because it needs an SSE-C key, or the KMS denied access to its key
	Unread    int64 // temporarily unreadable
	Elsewhere int64 // skipped because the data is still at the import source
}

// VerifyObjects reads every object in a group that does not need an SSE-C key and verifies it
// against its checksum. If parity alone cannot identify the corrupt shards of an object, it uses
// the checksum to find them and has them rebuilt. All data is also written to sink, which can
// throttle the scan.
func (e *Engine) Examine(ctx context.Context, group uint32, sink io.Writer, report func(part float64)) (Examined, error) {
	var x Examined
	for after := ""; ; {
		buckets, more, err := e.ListBuckets(ctx, "", after, ownerPage)
		if err != nil {
			return x, err
		}
		for i := range buckets {
			if err := e.examineBucket(ctx, group, buckets[i].Name, sink, &x); err != nil && !kind.Is(err, kind.NoSuchBucket) {
				return x, err
			}
			if !more && after == "" {
				report(float64(i+1) / float64(len(buckets)))
			}
		}
		if !more || len(buckets) == 0 {
			return x, nil
		}
		after = buckets[len(buckets)-1].Name
	}
}

func (e *Engine) examineBucket(ctx context.Context, group uint32, bucket string, sink io.Writer, x *Examined) error {
	b, err := e.lookup(ctx, bucket)
	if err != nil {
		return err
	}
	q := &metapb.ListVersions{Limit: examinePage}
	for {
		a, err := e.cfg.Metadata.Ask(ctx, group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_ListVersions{ListVersions: q}})
		if err != nil {
			return err
		}
		for _, en := range a.Entries {
			if en.Current.GetDeleteMarker() {
				continue
			}
			t := target{bucket: b.id, name: bucket, key: en.Key, group: meta.GroupOf(e.cfg.Metadata.Groups(), b.id, en.Key), versioning: b.Versioning}
			switch err := e.examine(ctx, t, en, sink, x); {
			case ctx.Err() != nil:
				return ctx.Err()
			// ignore versions deleted since the listing
			case err == nil || kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion):
			case kind.Is(err, kind.Damaged):
				x.Damaged++
				e.cfg.Logger.Error("object is corrupt: checksum mismatch", "bucket", bucket, "key", en.Key, "version", versionEntry(en).VersionID, "error", err)
			default:
				x.Unread++
				e.cfg.Logger.Warn("scrub could not read object; the next deep scrub will retry", "bucket", bucket, "key", en.Key, "error", err)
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
func (e *Engine) examine(ctx context.Context, t target, en *metapb.Entry, sink io.Writer, x *Examined) error {
	m, err := e.version(ctx, t, versionEntry(en).VersionID, &metapb.GetVersion{})
	switch {
	case err != nil:
		return err
	case m.Origin != nil:
		x.Elsewhere++
		return nil
	case sealedByCustomer(m.Envelope):
		x.Customer++
		if slices.ContainsFunc(m.Parts, e.doubts.has) {
			e.cfg.Logger.Warn("SSE-C object has inconsistent shards; read it with its key to rebuild the corrupt ones",
				"bucket", t.name, "key", t.key, "version", versionEntry(en).VersionID)
		}
		return nil
	}
	f := found{target: t, manifest: m, Info: infoOf(t, m)}
	if m.Envelope != nil {
		// the KMS key is disabled or deleted
		if err := e.openManaged(ctx, &f); kind.Is(err, kind.InvalidRequest) || kind.Is(err, kind.AccessDenied) {
			x.Customer++
			return nil
		} else if err != nil {
			return err
		}
		defer f.key.Zero()
	}
	if err := e.readClean(ctx, f, sink); err != nil {
		return err
	}
	x.Read++
	return nil
}

// verifyAndRepair reads an object in full. Whenever it finds corrupt shards, it waits for them to
// be rebuilt and reads the object again.
func (e *Engine) readClean(ctx context.Context, f found, sink io.Writer) (err error) {
	for range examineTries {
		var wrong wrongData
		f.wrong = &wrong
		if f.key != nil {
			_, err = e.stream(ctx, f, 0, f.Size, sink) // verified by the authentication tag of each chunk
		} else {
			err = e.examinePlain(ctx, f, sink)
		}
		if err != nil || len(wrong) == 0 {
			return err
		}
		if err := e.mended(ctx, wrong); err != nil {
			return err
		}
	}
	return kind.New(kind.Unavailable, "corrupt shards are still being rebuilt")
}

// waitForRepairs waits until the corrupt shards of the given data have been rebuilt.
func (e *Engine) mended(ctx context.Context, all wrongData) error {
	limited, cancel := context.WithTimeout(ctx, mendPatience)
	defer cancel()
	for _, data := range all {
		if err := e.cfg.Shards.Mended(limited, data); err != nil && ctx.Err() == nil {
			return kind.Wrap(kind.Unavailable, err, "corrupt shards are still being rebuilt")
		} else if err != nil {
			return err
		}
	}
	return nil
}

// repairWaitTimeout is how long a scrub waits for the repairs of one object before moving on. The
// limit is needed because a drive can hang.
const mendPatience = 10 * time.Minute

// maxVerifyAttempts limits how often an object with corrupt shards is read. Each attempt rebuilds a
// few of them.
const examineTries = 10

// verifyUnencrypted verifies an unencrypted object against its MD5. A multipart object is verified
// part by part.
func (e *Engine) examinePlain(ctx context.Context, f found, sink io.Writer) error {
	m := f.manifest
	defer e.readers.begin(m.Parts)()
	if !m.Multipart {
		// Accept either ETag. Parts written by PutWithTail have random ETags, and an adopted object
		// keeps the ETag of its source, which may not be an MD5.
		etags := []string{m.Etag}
		if len(m.Parts) == 1 {
			etags = append(etags, m.Parts[0].Etag)
		}
		return e.examineSpan(ctx, md5Span{m.Parts, etags}, sink, f.wrong)
	}
	for i, p := range m.Parts {
		if err := e.examineSpan(ctx, md5Span{m.Parts[i : i+1], []string{p.Etag}}, sink, f.wrong); err != nil {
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

func (e *Engine) examineSpan(ctx context.Context, span md5Span, sink io.Writer, wrong *wrongData) error {
	sum := md5.New()
	for _, p := range span.parts {
		if err := e.streamPart(ctx, nil, p, 0, int64(p.Size), io.MultiWriter(sum, sink), wrong); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(span.etags, func(etag string) bool { return len(etag) == 2*md5.Size }) {
		return nil // no MD5 was stored
	}
	right := span.matches(sum)
	// suspect data may have corrupt parity even if the MD5 matches
	if right && !slices.ContainsFunc(span.parts, e.doubts.has) {
		return nil
	}
	return e.settlePlain(ctx, span, right, sink, wrong)
}
