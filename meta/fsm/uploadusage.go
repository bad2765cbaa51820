package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// getUploadUsage returns a bucket's usage record. It also scans one page of the bucket's incomplete
// uploads and returns the total size of their parts. A page ends after defaultScanLimit uploads, or
// once its uploads have at least maxPage parts in total. The size is computed on demand, so it
// includes uploads created by any release.
func getUploadUsage(r Reader, bucket []byte, q *metapb.UploadScan) (*metapb.Answer, error) {
	usage, err := loadUsage(r, bucket)
	if err != nil {
		return nil, err
	}
	var keys [][]byte // collected first, because only one iterator may be open
	more, err := scanTable(r, tableUpload, bucket, q.After, defaultScanLimit, func(key, value []byte, fits bool) (bool, error) {
		u := &metapb.Upload{}
		if err := proto.Unmarshal(value, u); err != nil || len(key) < len(bucket)+id.Size {
			return false, corruptionError("upload", err)
		}
		if q.ExceptInitiator != "" && u.Initiator == q.ExceptInitiator {
			return false, nil
		}
		if fits {
			keys = append(keys, slices.Clone(key))
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	a, read := &metapb.Answer{Usage: usage}, 0
	for i, key := range keys {
		parts, _, err := readParts(r, key[len(key)-id.Size:], 0, maxParts)
		if err != nil {
			return nil, err
		}
		for _, p := range parts {
			a.UploadBytes += p.Size
		}
		read += len(parts)
		if last := i == len(keys)-1; last && more || !last && read >= maxPage {
			a.UploadsAfter = key
			break
		}
	}
	return a, nil
}
