package importer

import (
	"context"
	"errors"
	"io"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

// ReadsDrives reports whether the named source consists of MinIO's drives.
func (i *Importer) ReadsDrives(ctx context.Context, source string) (bool, error) {
	from, err := i.cachedRemote(ctx, source)
	if kind.Is(err, kind.NotFound) {
		return false, nil
	}
	return err == nil && from.drives != nil, err
}

// fetchFromDrives implements Fetch for a version in MinIO's files. Reading such a version is cheap
// and needs no free space, so it is converted only if the caller requires a local copy, or if the
// conversion needs the client's key.
func (i *Importer) fetchFromDrives(
	ctx context.Context, from *remote, v *object.RemoteVersion, customerKey *seal.CustomerKey, requireLocal bool,
) (*object.RemoteObject, error) {
	stored, err := from.drives.findVersion(ctx, v.Bucket, sourceVersion(v))
	if err != nil {
		if stub, lookupErr := i.cfg.Engine.LookupRemoteVersion(ctx, v.Bucket, v.Key, v.ID); lookupErr != nil || stub == nil {
			return nil, lookupErr // the version was converted or deleted, and then purged
		}
		return nil, driveReadError(err)
	}
	if customerKey != nil {
		if err := stored.CheckKey(customerKey); err != nil {
			return nil, err
		}
	}
	if requireLocal {
		if from.space != nil && !from.space.hasRoom(v.Size) && !i.hasPurged(ctx) {
			return nil, kind.New(kind.Full, "The drives are too full to convert this version from MinIO's format. Run \"holdfast admin import purge minio\" first.")
		}
		if err = i.fetchData(ctx, from, v, customerKey); errors.Is(err, errCustomerKeyRequired) {
			err = kind.New(kind.SSECRequired, "this version from MinIO cannot be converted without its SSE-C key; read it with its key first")
		}
		return nil, err
	}
	if needsCustomerKey(stored) && (from.space == nil || from.space.hasRoom(v.Size) || i.hasPurged(ctx)) {
		if err := i.fetchInBackground(from, v, customerKey); err != nil {
			return nil, err
		}
	}
	o := &object.RemoteObject{Checksum: storedChecksum(stored), Multipart: stored.Multipart, SSE: storedSSE(stored)}
	for _, p := range stored.Parts {
		o.Parts = append(o.Parts, object.RemotePart{Number: p.Number, Size: p.Size, Checksum: p.Checksum})
	}
	o.Read = func(ctx context.Context, off, n int64, w io.Writer) error {
		return readStoredRange(ctx, stored, customerKey, off, n, w)
	}
	return o, nil
}

// hasPurged reports whether a purge has ended. The versions that it had to keep may then use the
// free space like any upload, because the next purge releases as much.
func (i *Importer) hasPurged(ctx context.Context) bool {
	j, _ := loadTakeover(ctx, i.cfg.Metadata) // on error, the next request checks again
	return j != nil && j.Takeover.Purge != nil && !j.isPurging() && !j.Takeover.Purge.Canceled
}

// driveReadError converts an error from MinIO's drives for a client. The result is never a 404,
// because the object exists, and a client that synchronizes would delete its own copy.
func driveReadError(err error) error {
	k := kind.Unavailable
	if errors.Is(err, miniodisk.ErrCorrupt) {
		k = kind.Corrupt
	} else if errors.Is(err, miniodisk.ErrUnsupported) {
		k = kind.NotImplemented
	}
	return kind.Wrap(k, err, "cannot read the object from MinIO's files")
}

// readStoredRange writes n bytes of the plaintext of v to w, starting at offset off.
func readStoredRange(ctx context.Context, v *miniodisk.Version, customerKey *seal.CustomerKey, off, n int64, w io.Writer) error {
	for index := 0; index < len(v.Parts) && n > 0; index++ {
		length := min(n, v.Parts[index].Size-off)
		if length <= 0 {
			off -= v.Parts[index].Size
			continue
		}
		body, err := v.OpenPart(ctx, index, miniodisk.ReadOptions{Offset: off, Customer: customerKey})
		if err != nil {
			return driveReadError(err)
		}
		_, err = io.CopyN(w, body, length)
		body.Close()
		if errors.Is(err, miniodisk.ErrCorrupt) || errors.Is(err, miniodisk.ErrUnavailable) || errors.Is(err, io.EOF) {
			return driveReadError(err)
		} else if err != nil {
			return err
		}
		off, n = 0, n-length
	}
	if n > 0 {
		return driveReadError(io.ErrUnexpectedEOF)
	}
	return nil
}
