package fsm

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// listObjects lists keys whose current version is not a delete marker.
func listObjects(r Reader, bucket []byte, q *metapb.ListObjects) (*metapb.Answer, error) {
	from := pageStartKey(tableCurrent, bucket, q.Prefix, q.After, q.AfterPrefix, nil)
	if from == nil || q.Limit == 0 {
		return &metapb.Answer{}, nil
	}
	p, err := newPager(r, tableCurrent, bucket, q.Prefix, q.Delimiter, q.Limit)
	if err != nil {
		return nil, err
	}
	defer p.it.Close()
	var slab []listEntry
	for p.seek(from); p.hasMore(); {
		key, _, err := p.currentKey()
		if err != nil {
			return nil, err
		}
		if len(slab) == 0 {
			slab = make([]listEntry, min(p.limit-len(p.entries), listSlabSize)+1)
		}
		e := &slab[0]
		b, err := p.it.Value()
		if err != nil {
			return nil, fmt.Errorf("fsm: read current version: %w", err)
		}
		if err := decodeCurrent(b, &e.current); err != nil {
			return nil, err
		}
		if e.current.DeleteMarker {
			e.current.Reset()
			p.skipHidden()
			continue
		}
		if !p.admitKey() {
			break
		}
		if p.foldIntoPrefix(key) {
			e.current.Reset()
			continue
		}
		e.entry.Key, e.entry.Current = string(key), &e.current
		p.entries = append(p.entries, &e.entry)
		slab = slab[1:]
		p.it.Next()
	}
	return p.answer(), nil
}

// listEntry holds a listing entry and its Current record. Entries are allocated in batches of
// listSlabSize.
type listEntry struct {
	entry   metapb.Entry
	current metapb.Current
}

const listSlabSize = 128

// listUploads lists incomplete uploads, ordered by key and then by upload ID.
func listUploads(r Reader, bucket []byte, q *metapb.ListUploads) (*metapb.Answer, error) {
	var tail []byte
	if len(q.UploadAfter) > 0 {
		tail = q.UploadAfter
	}
	from := pageStartKey(tableUpload, bucket, q.Prefix, q.KeyAfter, q.AfterPrefix, tail)
	if from == nil || q.Limit == 0 {
		return &metapb.Answer{}, nil
	}
	p, err := newPager(r, tableUpload, bucket, q.Prefix, q.Delimiter, q.Limit)
	if err != nil {
		return nil, err
	}
	defer p.it.Close()
	for p.seek(from); p.hasMore(); {
		key, rest, err := p.currentKey()
		if err != nil {
			return nil, err
		}
		if len(rest) != id.Size {
			return nil, corruptionError("invalid upload key", nil)
		}
		if !p.admitKey() {
			break
		}
		if p.foldIntoPrefix(key) {
			continue
		}
		b, err := p.it.Value()
		if err != nil {
			return nil, fmt.Errorf("fsm: read upload: %w", err)
		}
		u := &metapb.Upload{}
		if err := proto.Unmarshal(b, u); err != nil {
			return nil, corruptionError("upload", err)
		}
		p.entries = append(p.entries, &metapb.Entry{Key: string(key), Upload: u})
		p.it.Next()
	}
	return p.answer(), nil
}
