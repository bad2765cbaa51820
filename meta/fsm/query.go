package fsm

import (
	"errors"
	"fmt"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

var (
	errNoSuchKey     error = &rejection{kind.NoSuchKey, "The specified key does not exist."}
	errNoSuchVersion error = &rejection{kind.NoSuchVersion, "The specified version does not exist."}
)

// Answer runs a query against a consistent view of the store. As with Apply, a rejected query
// returns a response with a nonzero kind, and an error indicates corruption or a store failure.
func Answer(r Reader, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := answerQuery(r, group, q)
	if err == nil {
		return a, nil
	}
	var rejected *rejection
	if errors.As(err, &rejected) {
		return &metapb.Answer{Kind: uint32(rejected.kind), Message: rejected.message}, nil
	}
	return nil, err
}

func answerQuery(r Reader, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if group == meta.SystemGroup {
		return answerSystemQuery(r, q)
	}
	switch op := q.Op.(type) {
	case *metapb.Query_GetData:
		return getData(r, op.GetData)
	case *metapb.Query_ScanData:
		return scanData(r, op.ScanData)
	case *metapb.Query_GetSchemeUsage:
		return getSchemeUsage(r)
	case *metapb.Query_ScanGarbage:
		return scanGarbage(r, op.ScanGarbage)
	case *metapb.Query_ScanRepair:
		return scanRepair(r, op.ScanRepair)
	case *metapb.Query_ListOutboxes:
		return listOutboxes(r, op.ListOutboxes)
	case *metapb.Query_ReadOutbox:
		return readOutbox(r, op.ReadOutbox)
	}
	if len(q.Bucket) != id.Size {
		return nil, reject(kind.InvalidArgument, "bucket ID must be 16 bytes")
	}
	switch op := q.Op.(type) {
	case *metapb.Query_ListObjects:
		return listObjects(r, q.Bucket, op.ListObjects)
	case *metapb.Query_GetUsage:
		return getUsage(r, q.Bucket, op.GetUsage)
	case *metapb.Query_ListVersions:
		return listVersions(r, q.Bucket, op.ListVersions)
	case *metapb.Query_ListUploads:
		return listUploads(r, q.Bucket, op.ListUploads)
	}
	if err := checkKey(q.Key); err != nil {
		return nil, err
	}
	current := currentKey(q.Bucket, q.Key)
	object := current[1:]
	switch op := q.Op.(type) {
	case *metapb.Query_GetVersion:
		a, err := getVersion(r, current, op.GetVersion)
		if errors.Is(err, errNoSuchVersion) {
			return missingVersionAnswer(r, q), nil
		}
		return a, err
	case *metapb.Query_GetUpload:
		return getUpload(r, object, op.GetUpload)
	case *metapb.Query_ListParts:
		return listParts(r, object, op.ListParts)
	}
	return nil, reject(kind.InvalidArgument, "query is not supported by object groups")
}

func answerSystemQuery(r Reader, q *metapb.Query) (*metapb.Answer, error) {
	switch op := q.Op.(type) {
	case *metapb.Query_GetBucket_:
		b, err := loadBucket(r, op.GetBucket_.GetName())
		if err != nil {
			return nil, err
		}
		if b == nil {
			return nil, reject(kind.NoSuchBucket, "The specified bucket does not exist")
		}
		return &metapb.Answer{Buckets: []*metapb.Bucket{b}}, nil
	case *metapb.Query_ListBuckets:
		return listBuckets(r, op.ListBuckets)
	case *metapb.Query_GetCluster:
		c, err := loadCluster(r)
		if err != nil {
			return nil, err
		}
		if c == nil {
			return nil, reject(kind.NotFound, "the cluster has not been initialized yet")
		}
		return &metapb.Answer{Cluster: c}, nil
	case *metapb.Query_ListDrives:
		drives, err := listDrives(r)
		return &metapb.Answer{Drives: drives}, err
	case *metapb.Query_ListNodes:
		nodes, err := listNodes(r)
		return &metapb.Answer{Nodes: nodes}, err
	case *metapb.Query_GetSettings:
		settings, err := loadSettings(r)
		return &metapb.Answer{Settings: settings}, err
	case *metapb.Query_GetLayout:
		return getLayout(r, op.GetLayout)
	case *metapb.Query_ListDocuments:
		return listDocuments(r, op.ListDocuments)
	}
	return nil, reject(kind.InvalidArgument, "query is not supported by the system group")
}

// getVersion returns a version's manifest with the placements of its data attached.
func getVersion(r Reader, storeKey []byte, q *metapb.GetVersion) (*metapb.Answer, error) {
	object := storeKey[1:]
	cur, err := loadCurrent(r, storeKey)
	if err != nil {
		return nil, err
	}
	sequence, err := selectVersion(r, object, cur, q.VersionId, q.NullVersion)
	if err != nil {
		return nil, err
	}
	var m *metapb.Manifest
	switch {
	case q.WithoutParts:
		if m, err = loadManifestRecord(r, object, sequence); err == nil {
			m.Parts = nil
		}
	case isNarrowRange(q):
		m, err = loadManifestRange(r, object, sequence, q.PlaceFrom, q.PlaceTo)
	default:
		m, err = loadManifest(r, object, sequence)
	}
	if err != nil {
		return nil, err
	}
	m.PartRecords = 0
	return &metapb.Answer{Manifest: m}, attachPlacements(r, m.Parts, q.PlaceFrom, q.PlaceTo)
}

// attachPlacements loads the placements of the parts that overlap the plaintext range [start,
// limit). If limit is 0, it loads the placements of all parts.
func attachPlacements(r Reader, parts []*metapb.Part, start, limit uint64) error {
	first := uint64(0)
	for _, p := range parts {
		begin, end := first, first+p.Size
		first = end
		if len(p.DataId) == 0 || limit != 0 && (end <= start || begin >= limit) {
			continue
		}
		var err error
		if p.Placement, err = loadPlacement(r, p.DataId); err != nil {
			return err
		}
		if p.Placement == nil {
			return corruptionError(fmt.Sprintf("data record %x is missing", p.DataId), nil)
		}
	}
	return nil
}

func loadUpload(r Reader, objectKey, uploadID []byte) (*metapb.Upload, error) {
	u := &metapb.Upload{}
	if len(uploadID) != id.Size {
		return nil, errNoSuchUpload
	}
	ok, err := loadRecord(r, uploadKey(objectKey, uploadID), "upload", u)
	if err == nil && !ok {
		err = errNoSuchUpload
	}
	return u, err
}

// getUpload returns an upload and the requested parts, skipping any part that does not exist. It
// omits placements, because the data of an incomplete upload is never read.
func getUpload(r Reader, objectKey []byte, q *metapb.GetUpload) (*metapb.Answer, error) {
	u, err := loadUpload(r, objectKey, q.UploadId)
	if err != nil {
		return nil, err
	}
	a := &metapb.Answer{Upload: u}
	if q.WithParts {
		a.Parts, _, err = readParts(r, q.UploadId, 0, maxParts)
		return a, err
	}
	if len(q.PartNumbers) > maxParts {
		return nil, reject(kind.InvalidArgument, "an upload can have at most %d parts", maxParts)
	}
	for _, n := range q.PartNumbers {
		p := &metapb.Part{}
		ok, err := loadPart(r, partKey(q.UploadId, n), p)
		if err != nil {
			return nil, err
		}
		if ok {
			a.Parts = append(a.Parts, p)
		}
	}
	return a, nil
}

func listParts(r Reader, objectKey []byte, q *metapb.ListParts) (*metapb.Answer, error) {
	u, err := loadUpload(r, objectKey, q.UploadId)
	if err != nil {
		return nil, err
	}
	a := &metapb.Answer{Upload: u}
	if q.Limit == 0 || q.After >= maxParts {
		return a, nil
	}
	a.Parts, a.Truncated, err = readParts(r, q.UploadId, q.After, int(min(q.Limit, maxPage)))
	return a, err
}
