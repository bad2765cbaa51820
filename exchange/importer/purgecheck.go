package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // ETags are MD5 digests
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"unicode/utf8"

	"holdfast/cluster/jobs"
	"holdfast/exchange/miniodisk"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
)

// Reasons for keeping the files of a key.
var (
	errSkippedKey     = errors.New("the scan skipped this key")
	errUnknownVersion = errors.New("this cluster lacks the version, and cannot prove that a client deleted it; if you do not need it, delete its files from each drive")
	errCopyDiffers    = errors.New("the converted data differs from MinIO's")
)

// mayPassLater reports whether a key that failed its check with err is worth another round.
func mayPassLater(err error) bool {
	return !slices.ContainsFunc([]error{
		errSkippedKey, errUnknownVersion, errCopyDiffers, errCustomerKeyRequired,
		miniodisk.ErrCorrupt, miniodisk.ErrUnsupported, miniodisk.ErrUnchecked,
	}, func(permanent error) bool { return errors.Is(err, permanent) })
}

// checkKey returns nil if MinIO's files of a key may be deleted: each of its versions was either
// deleted in this cluster, or has been converted and read back. It converts the remaining stubs.
func (p *purger) checkKey(ctx context.Context, k *purgeCandidate) error {
	switch scan := p.state.Scan; {
	case k.err != nil:
		return k.err
	case scan == nil, !utf8.ValidString(k.key), slices.ContainsFunc(scan.Failures, func(f Failure) bool { return f.Key == k.key }):
		return errSkippedKey
	}
	local := make(map[id.Version]*object.VersionEntry, len(k.local))
	for n := range k.local {
		local[k.local[n].Identity] = &k.local[n]
	}
	var first error
	for n := range k.versions {
		v := &k.versions[n]
		if err := p.checkVersion(ctx, k, v, local[v.ID]); err != nil {
			first = cmp.Or(first, fmt.Errorf("version %s: %w", v.Name, err))
		}
		delete(local, v.ID)
	}
	for _, e := range local {
		if e.Away {
			first = cmp.Or(first, fmt.Errorf("version %s is not converted, and was not found in MinIO's files", e.VersionID))
		}
	}
	return first
}

// checkVersion checks one of MinIO's versions. local is nil if this cluster does not list it.
func (p *purger) checkVersion(ctx context.Context, k *purgeCandidate, v *version, local *object.VersionEntry) error {
	switch {
	case local == nil:
		return p.checkDeleted(ctx, v)
	case local.DeleteMarker != v.Marker, !v.Marker && (local.ETag != v.ETag || local.Size != v.Size):
		return errCopyDiffers
	case v.Marker:
		return nil
	case local.Away:
		if err := p.convert(ctx, k, v); err != nil {
			return err
		}
	}
	return p.checkCopy(ctx, v)
}

// checkDeleted returns nil if a client or a lifecycle rule has deleted or replaced v. That follows
// from its absence only if the scan imported it, and no metadata has been lost since.
func (p *purger) checkDeleted(ctx context.Context, v *version) error {
	if scan := p.state.Scan; p.recovered || scan.Failed > int64(len(scan.Failures)) {
		return errUnknownVersion
	}
	if err := p.compareOnce(); err != nil {
		return err
	}
	_, err := p.to.LookupRemoteVersion(ctx, p.bucket, v.Key, v.ID)
	if kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchBucket) {
		return nil
	}
	return cmp.Or(err, errors.New("the version exists, but was not listed"))
}

// compareWithScan returns errUnknownVersion unless the remaining and the purged versions of the
// bucket are exactly those that the scan found. They differ if MinIO has written since, if files were
// restored, or if a drive or directory has become readable.
func (p *purger) compareWithScan(ctx context.Context) error {
	sum := p.state.Purge.Digest
	err := p.from.walkKeys(ctx, p.bucket, "", func(h keyHistory) error {
		sum += h.digest()
		jobs.Advance(ctx, 0)
		return nil
	})
	if err == nil && sum != p.state.Scan.Digest {
		return errUnknownVersion
	}
	return err
}

// convert converts a stub. It may use all free space, since the purge releases as much, unless the
// purge has already converted much more than it could delete.
func (p *purger) convert(ctx context.Context, k *purgeCandidate, v *version) error {
	if p.otherGrowth+p.state.Purge.Growth >= maxBatchBytes {
		if !p.from.space.reserve(v.Size) {
			return errNoRoom
		}
		defer p.from.space.release(v.Size)
	}
	err := p.fillStub(ctx, v, v.stored.Encryption == miniodisk.SSEC, &keyResult{})
	if errors.Is(err, errCustomerKeyRequired) {
		return fmt.Errorf("%w, and is compressed or has a part above 5 GiB; read it with its key to convert it", err)
	} else if err == nil {
		k.converted += v.Size
	}
	return err
}

// checkCopy reads a converted version from the drives, and checks it against evidence that MinIO
// computed. Block hashes are not enough, because they also pass if shards are assembled in the wrong
// order.
//
//	unencrypted        the ETag; if that may be random, the source and its spare parity
//	SSE-S3, SSE-KMS    the source, whose decryption authenticates it
//	SSE-C              the source with its package headers, and its spare parity
//	SSE-C, with key    nothing more, because the conversion has authenticated the source
func (p *purger) checkCopy(ctx context.Context, v *version) error {
	stored := v.stored
	var parts []hash.Hash
	expected, read := splitParts(stored, object.MaxPutSize), 0
	err := p.to.ReadBack(ctx, p.bucket, v.Key, v.ID, func(int) io.Writer {
		if read++; read > len(expected) || expected[read-1].offset == 0 {
			parts = append(parts, md5.New()) //nolint:gosec // see the import
		}
		return parts[len(parts)-1]
	})
	switch {
	case err != nil:
		return fmt.Errorf("cannot read the converted data back: %w", err)
	case read != len(expected):
		return errCopyDiffers
	case needsCustomerKey(stored), stored.Encryption != miniodisk.SSEC && computeETag(parts, stored.Multipart) == stored.ETag:
		return nil
	case hasMD5ETag(stored):
		return errCopyDiffers
	}
	options := miniodisk.ReadOptions{Raw: stored.Encryption == miniodisk.SSEC}
	if options.Raw || stored.Encryption == miniodisk.Plain {
		options.Parity = miniodisk.ParityRequired
	}
	for n, converted := range parts {
		body, err := stored.OpenPart(ctx, n, options)
		if err != nil {
			return err
		}
		source := md5.New() //nolint:gosec // see the import
		_, err = io.Copy(source, body)
		body.Close()
		if err != nil || !bytes.Equal(source.Sum(nil), converted.Sum(nil)) {
			return cmp.Or(err, errCopyDiffers)
		}
	}
	return nil
}

// computeETag returns the ETag of an object whose parts have the given MD5 digests.
func computeETag(parts []hash.Hash, multipart bool) string {
	var sums []byte
	for _, h := range parts {
		sums = h.Sum(sums)
	}
	if !multipart {
		return hex.EncodeToString(sums)
	}
	return fmt.Sprintf("%x-%d", md5.Sum(sums), len(parts)) //nolint:gosec // see the import
}
