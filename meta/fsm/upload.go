package fsm

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

var errNoSuchUpload error = &rejection{kind.NoSuchUpload, "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed."}

func uploadKey(objectKey, uploadID []byte) []byte { return tableKey(tableUpload, objectKey, uploadID) }

func (a *applier) createUpload(c *metapb.CreateUpload) (*metapb.Result, error) {
	u := c.Upload
	if len(u.GetUploadId()) != id.Size || len(u.VersionId) != id.Size {
		return nil, reject(kind.InvalidArgument, "upload ID and version ID must be 16 bytes")
	}
	if proto.Size(u) > maxDetails {
		return nil, reject(kind.MetadataTooLarge, "Your metadata headers exceed the maximum allowed metadata size")
	}
	if err := checkRetention(u.Retention); err != nil {
		return nil, err
	}
	if err := a.checkBucketOpen(); err != nil {
		return nil, err
	}
	key := uploadKey(a.object, u.UploadId)
	if c.Keep { // set by release 0.2.0
		if exists, err := hasRecord(a.s, key, "upload"); exists || err != nil {
			return &metapb.Result{}, err
		}
	}
	return &metapb.Result{}, saveRecord(a.s, key, u)
}

// checkUploadExists returns errNoSuchUpload if the upload does not exist.
func (a *applier) checkUploadExists(uploadID []byte) error {
	if len(uploadID) != id.Size {
		return errNoSuchUpload
	}
	ok, err := hasRecord(a.s, uploadKey(a.object, uploadID), "upload")
	if err == nil && !ok {
		err = errNoSuchUpload
	}
	return err
}

// putPart stores an uploaded part. If an earlier part has the same number, putPart replaces that
// part and releases its data.
func (a *applier) putPart(c *metapb.PutPart) (*metapb.Result, error) {
	p := c.Part
	if err := checkPart(p); err != nil {
		return nil, err
	}
	if err := a.checkBucketOpen(); err != nil {
		return nil, err
	}
	if err := a.checkUploadExists(c.UploadId); err != nil {
		return nil, err
	}
	key := partKey(c.UploadId, p.Number)
	old := &metapb.Part{}
	replaces, err := loadPart(a.s, key, old)
	if err != nil {
		return nil, err
	}
	if replaces && isSameAttempt(old, p) {
		return &metapb.Result{}, nil // retried command
	}
	if len(p.DataId) > 0 {
		if err := a.checkNewData(p); err != nil {
			return nil, err
		}
		if err := a.addData(p.DataId, p.Placement); err != nil {
			return nil, err
		}
	}
	if replaces && len(old.DataId) > 0 {
		if err := a.dropRef(old.DataId); err != nil {
			return nil, err
		}
	}
	if err := saveRecord(a.s, key, storedPart(p)); err != nil {
		return nil, err
	}
	_, err = a.processBacklog()
	return &metapb.Result{}, err
}

func isSameAttempt(old, p *metapb.Part) bool {
	if len(p.DataId) > 0 || len(old.DataId) > 0 {
		return bytes.Equal(old.DataId, p.DataId)
	}
	return bytes.Equal(old.StreamId, p.StreamId) && bytes.Equal(old.Inline, p.Inline) && old.Etag == p.Etag
}

// abortUpload aborts an upload. The parts of a small upload are deleted immediately, and those of a
// large upload are deleted through the backlog. The command only deletes records, so it is allowed
// on a closed bucket.
func (a *applier) abortUpload(c *metapb.AbortUpload) (*metapb.Result, error) {
	if err := a.checkUploadExists(c.UploadId); err != nil {
		return nil, err
	}
	if err := a.discardUpload(uploadKey(a.object, c.UploadId), c.UploadId); err != nil {
		return nil, err
	}
	_, err := a.processBacklog()
	return &metapb.Result{}, err
}

func (a *applier) discardUpload(key, uploadID []byte) error {
	if err := a.s.Delete(key); err != nil {
		return err
	}
	return a.addToBacklog(&metapb.Release{UploadId: uploadID})
}

func loadPart(r Reader, key []byte, p *metapb.Part) (bool, error) {
	ok, err := loadRecord(r, key, "upload part", p)
	restoreStreamIDs(p)
	return ok, err
}

// readParts returns up to limit parts of an upload in ascending order, starting after part number
// afterNumber. It also reports whether there are more parts.
func readParts(r Reader, uploadID []byte, afterNumber uint32, limit int) (parts []*metapb.Part, more bool, err error) {
	it := r.Iterate(tableKey(tablePart, uploadID))
	defer it.Close()
	for it.Seek(partKey(uploadID, afterNumber+1)); it.Valid(); it.Next() {
		if len(parts) >= limit {
			return parts, true, nil
		}
		b, err := it.Value()
		if err != nil {
			return nil, false, fmt.Errorf("fsm: read upload part: %w", err)
		}
		p := &metapb.Part{}
		if err := proto.Unmarshal(b, p); err != nil {
			return nil, false, corruptionError("upload part", err)
		}
		restoreStreamIDs(p)
		parts = append(parts, p)
	}
	return parts, false, nil
}
