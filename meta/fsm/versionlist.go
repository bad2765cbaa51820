package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// listVersions lists versions and delete markers in storage order: by key, then newest first.
func listVersions(r Reader, bucket []byte, q *metapb.ListVersions) (*metapb.Answer, error) {
	if q.SequenceAfter > 0 && (q.KeyAfter == "" || q.AfterPrefix) {
		return nil, reject(kind.InvalidArgument, "a version marker requires a key marker")
	}
	// The first version listed for a key is normally its latest version. However, a page can start
	// in the middle of a key's versions. Its first entry is then the latest version only if all
	// newer versions were deleted after the previous page was read.
	var newest uint64 // applies to KeyAfter only; another key may use the same sequence
	var tail []byte
	if q.SequenceAfter > 0 {
		key := currentKey(bucket, q.KeyAfter)
		cur, err := loadCurrent(r, key)
		if err != nil {
			return nil, err
		}
		newest = cur.GetSequence()
		// Look up the marker's sequence number again. It may have changed if a replicated version
		// was inserted after the previous page was read.
		after, exists, err := findVersion(r, key[1:], cur, q.VersionAfter)
		if err != nil {
			return nil, err
		}
		switch {
		case !exists && q.Envelopes && len(q.VersionAfter) > 0:
			// An older version may have moved to the position of the deleted marker. A scan of the
			// envelopes may repeat a version but must not skip one, so it restarts the key.
			after = math.MaxUint64
		case !exists:
			after = q.SequenceAfter
		}
		tail = binary.BigEndian.AppendUint64(nil, ^after)
	}
	from := pageStartKey(tableVersion, bucket, q.Prefix, q.KeyAfter, q.AfterPrefix, tail)
	if from == nil || q.Limit == 0 {
		return &metapb.Answer{}, nil
	}
	p, err := newPager(r, tableVersion, bucket, q.Prefix, q.Delimiter, q.Limit)
	if err != nil {
		return nil, err
	}
	defer p.it.Close()
	last, known := q.KeyAfter, q.SequenceAfter > 0
	for p.seek(from); p.hasMore(); {
		key, rest, err := p.currentKey()
		if err != nil {
			return nil, err
		}
		if len(rest) != sequenceLen {
			return nil, corruptionError("invalid manifest key", nil)
		}
		if !p.admitKey() {
			break
		}
		if p.foldIntoPrefix(key) {
			continue
		}
		e, err := decodeVersionEntry(p.it, q)
		if err != nil {
			return nil, err
		}
		latest := !known || string(key) != last || e.Current.Sequence == newest
		if latest {
			last, known, newest = strings.Clone(string(key)), true, 0
		}
		e.Key, e.Latest = last, latest
		p.entries = append(p.entries, e)
		p.it.Next()
	}
	return p.answer(), nil
}

func decodeVersionEntry(it Iterator, q *metapb.ListVersions) (*metapb.Entry, error) {
	b, err := it.Value()
	if err != nil {
		return nil, fmt.Errorf("fsm: read manifest: %w", err)
	}
	m := &metapb.Manifest{}
	if err := decodeManifest(b, m); err != nil {
		return nil, corruptionError("manifest", err)
	}
	e := &metapb.Entry{Current: currentFromManifest(m, false)}
	if q.Details || q.Envelopes {
		e.Details = &metapb.Manifest{Tags: m.Tags, Retention: m.Retention, LegalHold: m.LegalHold, Replication: m.Replication}
	}
	if q.Envelopes {
		e.Details.Envelope, e.Details.ReplicationError, e.Details.Deliveries = m.Envelope, m.ReplicationError, m.Deliveries
		e.Details.ChangedMs, e.Details.Stores = m.ChangedMs, m.Stores
	}
	return e, nil
}
