package fsm

import (
	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// KeyUsePrefixes returns the sorted key prefixes of the rows that determine which SSE-C keys a
// snapshot needs for a bucket: all bucket records, and the bucket's uploads and versions.
func KeyUsePrefixes(bucket []byte) [][]byte {
	return [][]byte{{tableBucket}, tableKey(tableUpload, bucket), tableKey(tableVersion, bucket)}
}

// AppendKeyUse decodes a row that has one of the KeyUsePrefixes. It adds the identity of a bucket to
// a.Buckets, and the version ID and envelope of an SSE-C version or upload to a.Entries.
func AppendKeyUse(a *metapb.Answer, key, value []byte) error {
	var m metapb.Manifest
	var err error
	switch key[0] {
	case tableBucket:
		var b metapb.Bucket
		if err := proto.Unmarshal(value, &b); err != nil {
			return corruptionError("bucket", err)
		}
		a.Buckets = append(a.Buckets, &metapb.Bucket{Name: b.Name, Id: b.Id, Owner: b.Owner})
		return nil
	case tableUpload:
		var u metapb.Upload
		err = proto.Unmarshal(value, &u)
		m.VersionId, m.Envelope = u.VersionId, u.Envelope
	default:
		err = decodeManifest(value, &m)
	}
	name, _, ok := splitKey(key[bucketTableLen:])
	if err != nil || !ok {
		return corruptionError("version or upload", err)
	}
	if m.Envelope != nil && m.Envelope.Method == 0 || m.GetOrigin().GetCustomer() {
		a.Entries = append(a.Entries, &metapb.Entry{
			Key: string(name), Current: &metapb.Current{VersionId: m.VersionId}, Details: &metapb.Manifest{Envelope: m.Envelope},
		})
	}
	return nil
}
