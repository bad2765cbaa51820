package object

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// ErrDataLost is returned, with kind.Damaged, by reads of data that an operator has given up.
var ErrDataLost = errors.New("the object's data was lost with its drives and has been given up")

// checkNotGivenUp returns ErrDataLost if bytes [off, off+n) include a part whose record references
// too few drives to ever be read again.
func checkNotGivenUp(parts []*metapb.Part, off, n int64) error {
	for _, p := range parts {
		if layout := p.Placement.GetLayout(); layout != nil && n > 0 && off < int64(p.Size) && off+n > 0 {
			placed := uint32(0)
			for _, raw := range p.Placement.Drives {
				if d, err := id.FromBytes[id.Drive](raw); err == nil && !d.IsZero() {
					placed++
				}
			}
			if placed < layout.K {
				return kind.Wrap(kind.Damaged, ErrDataLost, "part %d", p.Number)
			}
		}
		off -= int64(p.Size)
	}
	return nil
}

// LostVersion is a version that cannot be read: too few of its shards are on drives that serve.
type LostVersion struct {
	Bucket    string    `json:"bucket"`
	Key       string    `json:"key"`
	VersionID string    `json:"version_id"`
	Size      int64     `json:"size"`
	Modified  time.Time `json:"modified"`
	// Shards of the part that has the fewest are here, and Needed would have to be.
	Shards int `json:"shards"`
	Needed int `json:"needed"`
	// Away: enough of them are on drives that may come back.
	Away bool `json:"away"`
}

// LostPlace is where a look for lost versions goes on.
type LostPlace struct {
	Bucket   string `json:"bucket"`
	Group    uint32 `json:"group"`
	Key      string `json:"key"`
	Sequence uint64 `json:"sequence"`
}

// LostPage is a part of all versions.
type LostPage struct {
	Lost   []LostVersion
	Looked int        // at how many versions
	Next   *LostPlace // nil: that was all
}

// Serving says of a drive whether it serves now, and whether it may do so again.
type Serving func(d id.Drive) (now, again bool)

// Lost looks for versions that cannot be read, in one bucket or in all ("").
func (e *Engine) Lost(ctx context.Context, bucket string, from *LostPlace, serving Serving) (*LostPage, error) {
	if from == nil {
		from = &LostPlace{Bucket: bucket, Group: 1}
	}
	if from.Bucket == "" {
		next, err := e.bucketAfter(ctx, "")
		if err != nil || next == "" {
			return &LostPage{}, err
		}
		from = &LostPlace{Bucket: next, Group: 1}
	}
	page, err := e.lostIn(ctx, *from, serving)
	if kind.Is(err, kind.NoSuchBucket) && bucket == "" { // deleted meanwhile
		page, err = &LostPage{}, nil
	}
	if err != nil || page.Next != nil || bucket != "" {
		return page, err
	}
	next, err := e.bucketAfter(ctx, from.Bucket)
	if next != "" {
		page.Next = &LostPlace{Bucket: next, Group: 1}
	}
	return page, err
}

func (e *Engine) bucketAfter(ctx context.Context, name string) (string, error) {
	buckets, _, err := e.ListBuckets(ctx, "", name, 1)
	if err != nil || len(buckets) == 0 {
		return "", err
	}
	return buckets[0].Name, nil
}

// lostIn looks at a page of the versions of a bucket that one group owns.
func (e *Engine) lostIn(ctx context.Context, at LostPlace, serving Serving) (*LostPage, error) {
	b, err := e.lookup(ctx, at.Bucket)
	if err != nil {
		return nil, err
	}
	q := &metapb.ListVersions{Limit: examinePage, KeyAfter: at.Key, SequenceAfter: at.Sequence}
	a, err := e.cfg.Metadata.Ask(ctx, at.Group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_ListVersions{ListVersions: q}})
	if err != nil {
		return nil, err
	}
	page := &LostPage{Looked: len(a.Entries)}
	for _, en := range a.Entries {
		v := versionEntry(en)
		if v.DeleteMarker || v.Away {
			continue
		}
		t := target{bucket: b.id, name: at.Bucket, key: en.Key, group: at.Group, versioning: b.Versioning}
		m, err := e.version(ctx, t, v.VersionID, &metapb.GetVersion{})
		if kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if l := lostParts(m, serving); l != nil {
			l.Bucket, l.Key, l.VersionID, l.Size, l.Modified = at.Bucket, en.Key, v.VersionID, v.Size, v.Modified
			page.Lost = append(page.Lost, *l)
		}
	}
	switch n := len(a.Entries); {
	case a.Truncated && n > 0:
		last := a.Entries[n-1]
		page.Next = &LostPlace{at.Bucket, at.Group, last.Key, last.Current.GetSequence()}
	case at.Group < e.cfg.Metadata.Groups():
		page.Next = &LostPlace{Bucket: at.Bucket, Group: at.Group + 1}
	}
	return page, nil
}

// lostParts is nil if enough shards of all parts are on drives that serve.
func lostParts(m *metapb.Manifest, serving Serving) (l *LostVersion) {
	for _, p := range m.Parts {
		if p.Placement.GetLayout() == nil {
			continue // it is in the record
		}
		here, later, needed := 0, 0, int(p.Placement.Layout.K)
		for _, raw := range p.Placement.Drives {
			d, err := id.FromBytes[id.Drive](raw)
			if err != nil { // never written
				continue
			}
			now, again := serving(d)
			if now {
				here++
			}
			if now || again {
				later++
			}
		}
		if here >= needed {
			continue
		}
		away := later >= needed
		if l == nil {
			l = &LostVersion{Shards: here, Needed: needed, Away: away}
		}
		if here < l.Shards {
			l.Shards, l.Needed = here, needed
		}
		l.Away = l.Away && away
	}
	return l
}

// GiveUp has the records of a lost version forget the drives that do not come back, so that these can go. The version stays, without data.
func (e *Engine) GiveUp(ctx context.Context, l *LostVersion, serving Serving) error {
	t, err := e.target(ctx, l.Bucket, l.Key)
	if err != nil {
		return err
	}
	m, err := e.version(ctx, t, l.VersionID, &metapb.GetVersion{})
	if kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, p := range m.Parts {
		if lost := lostParts(&metapb.Manifest{Parts: []*metapb.Part{p}}, serving); lost == nil || lost.Away {
			continue
		}
		c := &metapb.SwapDrives{DataId: p.DataId}
		for i, raw := range p.Placement.Drives {
			to := raw
			if d, err := id.FromBytes[id.Drive](raw); err == nil {
				if now, again := serving(d); !now && !again {
					to = nil
				}
			}
			c.Swaps = append(c.Swaps, &metapb.Swap{Index: uint32(i), From: raw, To: to})
		}
		_, err := e.cfg.Metadata.Apply(ctx, t.group, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Op: &metapb.Command_SwapDrives{SwapDrives: c}})
		if err != nil && !kind.Is(err, kind.NotFound) && !kind.Is(err, kind.Conflict) { // deleted, or repaired after all
			return err
		}
	}
	return nil
}
