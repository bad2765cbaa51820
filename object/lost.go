package object

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// ErrDataLost is returned, wrapped in kind.Corrupt, when reading data that an operator has marked
// as lost.
var ErrDataLost = errors.New("object data is marked as lost after drive failures")

// checkDataNotLost returns ErrDataLost if bytes [off, off+n) overlap a lost part. A part is
// permanently lost if its record references too few drives to read it.
func checkDataNotLost(parts []*metapb.Part, off, n int64) error {
	for _, p := range parts {
		if layout := p.Placement.GetLayout(); layout != nil && n > 0 && off < int64(p.Size) && off+n > 0 {
			placed := uint32(0)
			for _, raw := range p.Placement.Drives {
				if d, err := id.FromBytes[id.Drive](raw); err == nil && !d.IsZero() {
					placed++
				}
			}
			if placed < layout.K {
				return kind.Wrap(kind.Corrupt, ErrDataLost, "part %d", p.Number)
			}
		}
		off -= int64(p.Size)
	}
	return nil
}

// LostVersion describes a version that cannot be read because too few of its shards are intact
// and on online drives.
type LostVersion struct {
	Bucket    string    `json:"bucket"`
	Key       string    `json:"key"`
	VersionID string    `json:"version_id"`
	Size      int64     `json:"size"`
	Modified  time.Time `json:"modified"`
	// Shards is the number of available shards in the worst-affected part. Needed is the number of
	// shards required to read that part.
	Shards int `json:"shards"`
	Needed int `json:"needed"`
	// Away is true if the version will be readable again when the offline drives come back.
	Away bool `json:"away"`
	// Corrupt is true if enough drives are online, but their shards are corrupt or missing.
	Corrupt bool `json:"corrupt,omitempty"`
	// Missing is true if a rollback has discarded the version. Shards and Needed are then 0.
	Missing bool `json:"missing,omitempty"`
}

// LostCursor is the position at which a scan for lost versions resumes.
type LostCursor struct {
	Bucket   string `json:"bucket"`
	Group    uint32 `json:"group"`
	Key      string `json:"key"`
	Sequence uint64 `json:"sequence"`
	// Missing is set instead during the search for missing versions, which the Engine does not perform.
	Missing []byte `json:"missing,omitempty"`
}

// LostPage is one page of results from FindLostVersions.
type LostPage struct {
	Lost    []LostVersion
	Scanned int         // number of versions checked
	Next    *LostCursor // nil at the end of the scan
	// Incomplete is set if Lost may lack versions with corrupt shards.
	Incomplete bool
	// Unconverted is the number of scanned versions that are only in MinIO's files. They have no
	// shards, so the scan cannot determine whether they are readable.
	Unconverted int64
}

// DriveStatusFunc reports whether a drive is online, and whether it may come back online later. It must
// be safe for concurrent use.
type DriveStatusFunc func(d id.Drive) (online, mayReturn bool)

// UnreadableFunc returns the data of a group that is known to have too few intact shards, with the
// number of shards that remain. The keys are data IDs as text.
type UnreadableFunc func(ctx context.Context, group uint32) (shards map[string]int, incomplete bool)

// FindLostVersions scans one page of versions and returns the unreadable ones. If bucket is empty,
// the scan covers all buckets.
func (e *Engine) FindLostVersions(ctx context.Context, bucket string, cursor *LostCursor, driveStatus DriveStatusFunc, unreadable UnreadableFunc) (*LostPage, error) {
	if cursor == nil {
		cursor = &LostCursor{Bucket: bucket, Group: 1}
	}
	if cursor.Bucket == "" {
		next, err := e.nextBucketName(ctx, "")
		if err != nil || next == "" {
			return &LostPage{}, err
		}
		cursor = &LostCursor{Bucket: next, Group: 1}
	}
	page, err := e.findLostInGroup(ctx, *cursor, driveStatus, unreadable)
	if kind.Is(err, kind.NoSuchBucket) && bucket == "" { // the bucket was deleted during the scan
		page, err = &LostPage{}, nil
	}
	if err != nil || page.Next != nil || bucket != "" {
		return page, err
	}
	next, err := e.nextBucketName(ctx, cursor.Bucket)
	if next != "" {
		page.Next = &LostCursor{Bucket: next, Group: 1}
	}
	return page, err
}

func (e *Engine) nextBucketName(ctx context.Context, current string) (string, error) {
	buckets, _, err := e.ListBuckets(ctx, "", current, 1)
	if err != nil || len(buckets) == 0 {
		return "", err
	}
	return buckets[0].Name, nil
}

// maxLostQueries is the number of versions that are queried concurrently. Concurrent queries share one
// confirmation of the group's leader.
const maxLostQueries = 32

// findLostInGroup scans one page of a bucket's versions in a single group.
func (e *Engine) findLostInGroup(ctx context.Context, pos LostCursor, driveStatus DriveStatusFunc, unreadable UnreadableFunc) (*LostPage, error) {
	b, err := e.catalog.lookupBucket(ctx, pos.Bucket)
	if err != nil {
		return nil, err
	}
	q := &metapb.ListVersions{Limit: versionScanPageSize, KeyAfter: pos.Key, SequenceAfter: pos.Sequence}
	a, err := e.cfg.Metadata.Query(ctx, pos.Group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_ListVersions{ListVersions: q}})
	if err != nil {
		return nil, err
	}
	page := &LostPage{Scanned: len(a.Entries)}
	var corrupt map[string]int
	if len(a.Entries) > 0 {
		corrupt, page.Incomplete = unreadable(ctx, pos.Group)
	}
	found := make([]*LostVersion, len(a.Entries))
	var unconverted atomic.Int64
	queries, ctx := errgroup.WithContext(ctx)
	queries.SetLimit(maxLostQueries)
	for i, en := range a.Entries {
		v := newVersionEntry(en)
		if v.DeleteMarker {
			continue
		}
		queries.Go(func() error {
			t := target{bucket: b.id, bucketName: pos.Bucket, key: en.Key, group: pos.Group, versioning: b.Versioning}
			m, err := e.queryVersion(ctx, t, v.VersionID, &metapb.GetVersion{})
			if kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) {
				return nil
			}
			if err != nil {
				return err
			}
			if onDrives, err := e.isOnSourceDrives(ctx, m); onDrives || err != nil {
				unconverted.Add(1)
				return err
			}
			if l := cmp.Or(assessDataLoss(m, driveStatus), assessCorruption(m, corrupt)); l != nil {
				l.Bucket, l.Key, l.VersionID, l.Size, l.Modified = pos.Bucket, en.Key, v.VersionID, v.Size, v.Modified
				found[i] = l
			}
			return nil
		})
	}
	if err := queries.Wait(); err != nil {
		return nil, err
	}
	page.Unconverted = unconverted.Load()
	for _, l := range found {
		if l != nil {
			page.Lost = append(page.Lost, *l)
		}
	}
	switch n := len(a.Entries); {
	case a.Truncated && n > 0:
		last := a.Entries[n-1]
		page.Next = &LostCursor{Bucket: pos.Bucket, Group: pos.Group, Key: last.Key, Sequence: last.Current.GetSequence()}
	case pos.Group < e.cfg.Metadata.Groups():
		page.Next = &LostCursor{Bucket: pos.Bucket, Group: pos.Group + 1}
	}
	return page, nil
}

// assessDataLoss returns the shard counts of an unreadable version, or nil if every part has enough
// shards on online drives.
func assessDataLoss(m *metapb.Manifest, driveStatus DriveStatusFunc) (l *LostVersion) {
	for _, p := range m.Parts {
		if p.Placement.GetLayout() == nil {
			continue // inline data
		}
		available, recoverable, needed := 0, 0, int(p.Placement.Layout.K)
		for _, raw := range p.Placement.Drives {
			d, err := id.FromBytes[id.Drive](raw)
			if err != nil { // this shard was never written
				continue
			}
			online, mayReturn := driveStatus(d)
			if online {
				available++
			}
			if online || mayReturn {
				recoverable++
			}
		}
		if available >= needed {
			continue
		}
		away := recoverable >= needed
		if l == nil {
			l = &LostVersion{Shards: available, Needed: needed, Away: away}
		}
		if available < l.Shards {
			l.Shards, l.Needed = available, needed
		}
		l.Away = l.Away && away
	}
	return l
}

// assessCorruption returns the shard counts of a version if one of its parts is unreadable, or nil.
func assessCorruption(m *metapb.Manifest, unreadable map[string]int) *LostVersion {
	for _, p := range m.Parts {
		data, _ := id.FromBytes[id.Data](p.DataId) // inline data has no ID
		if shards, found := unreadable[data.String()]; found {
			return &LostVersion{Shards: shards, Needed: int(p.Placement.GetLayout().GetK()), Corrupt: true}
		}
	}
	return nil
}

// MarkVersionLost removes permanently lost drives from the data records of a version, so that the
// drives can be retired. The version remains, but its data cannot be read.
func (e *Engine) MarkVersionLost(ctx context.Context, version *LostVersion, driveStatus DriveStatusFunc) error {
	t, err := e.resolveTarget(ctx, version.Bucket, version.Key)
	if err != nil {
		return err
	}
	m, err := e.queryVersion(ctx, t, version.VersionID, &metapb.GetVersion{})
	if kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, p := range m.Parts {
		if lost := assessDataLoss(&metapb.Manifest{Parts: []*metapb.Part{p}}, driveStatus); lost == nil || lost.Away {
			continue
		}
		c := &metapb.SwapDrives{DataId: p.DataId, Generation: p.Placement.Layout.Generation}
		for i, raw := range p.Placement.Drives {
			to := raw
			if d, err := id.FromBytes[id.Drive](raw); err == nil {
				if online, mayReturn := driveStatus(d); !online && !mayReturn {
					to = nil
				}
			}
			c.Swaps = append(c.Swaps, &metapb.Swap{Index: uint32(i), From: raw, To: to})
		}
		_, err := e.cfg.Metadata.Apply(ctx, t.group, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Op: &metapb.Command_SwapDrives{SwapDrives: c}})
		// Ignore data that was deleted or repaired in the meantime.
		if err != nil && !kind.Is(err, kind.NotFound) && !kind.Is(err, kind.Conflict) {
			return err
		}
	}
	return nil
}
